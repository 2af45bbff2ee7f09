package tenure_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	"tenure.invalid/tenure.git/adapters/clients/go/tenuretest"
)

func ExampleClient_Lock() {
	lock, err := c.Lock(ctx, "deploy/prod", tenure.TTL(30*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println("deploying", lock.Name())
	// Output: deploying deploy/prod
}

func ExampleClient_TryLock() {
	for range 2 {
		lock, ok, err := c.TryLock(ctx, "backup")
		if err != nil {
			log.Fatal(err)
		}
		if ok {
			defer lock.Release(ctx)
		}
		fmt.Println(ok)
	}
	// Output:
	// true
	// false
}

func ExampleClient_LockAll() {
	lock, err := c.LockAll(ctx, []string{"account/7", "account/3"})
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println(lock.Name())
	// Output: account/3
}

func ExampleModeOf() {
	lock, err := c.LockAll(ctx, []string{"data", "data/a"}, tenure.ModeOf("data", "cw"))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println(c.Verify(ctx, "data/a", lock.Fence()))
	// Output: true <nil>
}

func ExampleClient_LockAny() {
	lock, err := c.LockAny(ctx, []string{"gpu/0", "gpu/1"})
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println(lock.Name())
	// Output: gpu/0
}

func ExampleClient_LockFromPool() {
	for _, name := range []string{"phone/1", "phone/2"} {
		labels := map[string]any{"set": "kind=android"}
		if err := c.Request(ctx, "POST", "locks/"+name+":label", labels, nil); err != nil {
			log.Fatal(err)
		}
	}
	lock, err := c.LockFromPool(ctx, "kind=android", 2)
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println(lock.Names())
	// Output: [phone/1 phone/2]
}

func ExampleClient_WithLock() {
	err := c.WithLock(ctx, "report", func(ctx context.Context, lock *tenure.Lock) error {
		if err := lock.Renew(ctx, time.Second); err != nil {
			return err
		}
		<-ctx.Done() // a step hangs
		return ctx.Err()
	}, tenure.NoRenew())
	fmt.Println(errors.Is(err, tenure.ErrLost))
	// Output: true
}

func ExampleAtLeast() {
	for range 2 {
		lock, ok, err := c.TryLock(ctx, "cron/report", tenure.AtLeast(10*time.Minute))
		if err != nil {
			log.Fatal(err)
		}
		if ok {
			fmt.Println("reporting")
			lock.Release(ctx)
		}
	}
	// Output: reporting
}

func ExampleClient_FindOwned() {
	_, err := c.Lock(ctx, "staging/1", tenure.Owner("ann"), tenure.TTL(8*time.Hour), tenure.NoRenew())
	if err != nil {
		log.Fatal(err)
	}

	// Later, in another process:
	booking, ok, err := c.FindOwned(ctx, "staging/1", "ann")
	if err != nil {
		log.Fatal(err)
	}
	if ok {
		fmt.Println(booking.Renew(ctx, 12*time.Hour))
		fmt.Println(booking.Release(ctx))
	}
	// Output:
	// 12h0m0s <nil>
	// <nil>
}

func ExampleClient_AdoptExclusive() {
	given, err := c.Lock(ctx, "import", tenure.TTL(10*time.Minute), tenure.NoRenew())
	if err != nil {
		log.Fatal(err)
	}

	// In another process, which may get the task twice:
	for range 2 {
		lock, err := c.AdoptExclusive(ctx, given.Name(), given.Token())
		if errors.Is(err, tenure.ErrLost) {
			fmt.Println("skipped")
			continue
		} else if err != nil {
			log.Fatal(err)
		}
		defer lock.Release(ctx)
		fmt.Println("importing")
	}
	// Output:
	// importing
	// skipped
}

func ExampleClient_Watch() {
	for state, err := range c.Watch(ctx, "printer") {
		if err != nil {
			log.Fatal(err)
		}
		if !state.Locked() {
			fmt.Println("the printer is free")
			break
		}
	}
	// Output: the printer is free
}

func ExampleClient_Admit() {
	if err := c.SetLimit(ctx, "per-repo", "repo", 3); err != nil {
		log.Fatal(err)
	}
	permit, err := c.Admit(ctx, tenure.Pairs{"repo": "web"})
	if err != nil {
		log.Fatal(err)
	}
	defer permit.Release(ctx)
	fmt.Println("building")
	// Output: building
}

func ExampleClient_Take() {
	_, err := c.Push(ctx, "thumbnails", []byte("width=200"), tenure.Channel(tenure.Pairs{"image": "cat.png"}))
	if err != nil {
		log.Fatal(err)
	}
	item, err := c.Take(ctx, "thumbnails")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s, attempt %d\n", item.Data, item.Attempt)
	if err := item.Done(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: width=200, attempt 1
}

func ExampleClient_Campaign() {
	lead, err := c.Campaign(ctx, "scheduler", "10.0.0.7:9000")
	if err != nil {
		log.Fatal(err)
	}
	defer lead.Resign(ctx)

	for leader, err := range c.Observe(ctx, "scheduler") {
		if err != nil {
			log.Fatal(err)
		}
		if leader != nil {
			fmt.Println(leader.Value)
			break
		}
	}
	// Output: 10.0.0.7:9000
}

func ExampleError() {
	first, err := c.Lock(ctx, "oven")
	if err != nil {
		log.Fatal(err)
	}
	defer first.Release(ctx)

	_, err = c.Lock(ctx, "oven", tenure.Wait(0))
	var refusal *tenure.Error
	if errors.Is(err, tenure.ErrNotAcquired) && errors.As(err, &refusal) {
		fmt.Println(refusal.Code, len(refusal.Holders))
	}
	// Output: held 1
}

func ExampleClient_Request() {
	var cluster struct{ Leader int }
	if err := c.Request(ctx, "GET", "/v1/cluster", nil, &cluster); err != nil {
		log.Fatal(err)
	}
	fmt.Println(cluster.Leader)
	// Output: 1
}

func TestDeploy(t *testing.T) {
	c := tenuretest.NewClient(t)
	if _, ok, err := c.TryLock(t.Context(), "deploy/prod"); !ok {
		t.Fatal("the lock is not free:", err)
	}
}
