// A program that was written with the Go client of f185e645. It calls what is new in it.
// It needs the program tenure in the variable TENURE.
package program

import (
	"errors"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	"tenure.invalid/tenure.git/adapters/clients/go/tenuretest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, isSo bool) {
	t.Helper()
	if !isSo {
		t.Fatal("the condition does not hold")
	}
}

func TestSharing(t *testing.T) {
	ctx := t.Context()
	server := must(tenuretest.Start())
	defer server.Close()
	config := server.Config()
	config.Discovery = tenure.Off
	c := must(tenure.New(config))

	booked := must(c.Lock(ctx, "staging", tenure.Owner("ann"), tenure.TTL(8*time.Hour), tenure.NoRenew()))
	_, err := c.Lock(ctx, "staging", tenure.Owner("ann"))
	check(t, errors.Is(err, tenure.ErrOwned))
	booking, ok, err := c.FindOwned(ctx, "staging", "ann")
	check(t, must(ok, err) && booking.Fence() == booked.Fence() && must(booking.Verify(ctx)))
	check(t, must(booking.Renew(ctx, 12*time.Hour)) == 12*time.Hour)
	check(t, booking.Release(ctx) == nil && !must(c.Verify(ctx, "staging", booked.Fence())))

	given := must(c.Lock(ctx, "import", tenure.TTL(10*time.Minute), tenure.NoRenew()))
	adopted := must(c.AdoptExclusive(ctx, given.Name(), given.Token()))
	_, err = c.AdoptExclusive(ctx, given.Name(), given.Token())
	check(t, adopted.Fence() > given.Fence() && errors.Is(err, tenure.ErrLost))

	names := []string{"gpu/0", "gpu/1"}
	asEve := tenure.Fields(map[string]any{"holder": "eve"})
	both := must(c.LockAll(ctx, names, tenure.Mode("shared"), tenure.ModeOf("gpu/0", "cw"), asEve))
	check(t, must(c.Inspect(ctx, "gpu/0")).Holders[0].Name == "eve")
	one := must(c.LockAny(ctx, names, tenure.Shared(), tenure.WaitPriority(3), tenure.Tolerates("a=b")))
	check(t, one.Name() == "gpu/1")

	job := must(c.Lock(ctx, "cron", tenure.AtLeast(10*time.Minute)))
	for _, lock := range []*tenure.Lock{adopted, both, one, job} {
		check(t, lock.Release(ctx) == nil)
	}
	_, ok, err = c.TryLock(ctx, "cron")
	check(t, !must(ok, err) && c.Close() == nil)
}
