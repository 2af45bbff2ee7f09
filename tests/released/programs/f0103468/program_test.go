// A program that was written with the Go client of f0103468. It calls every function and method.
// It needs the program tenure in the variable TENURE.
package program

import (
	"context"
	"errors"
	"log/slog"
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

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func refusal(t *testing.T, err error) *tenure.Error {
	t.Helper()
	is(t, err, tenure.ErrNotAcquired)
	var found *tenure.Error
	equal(t, errors.As(err, &found), true)
	return found
}

func TestSettings(t *testing.T) {
	ctx := t.Context()
	server := must(tenuretest.Start())
	defer server.Close()
	equal(t, server.Config().URLs[0], server.URL)
	config := tenure.Config{
		URLs: []string{server.URL}, APIKey: "", CA: "", Zone: "default", IgnoreEnv: true,
		Holder: "ann", Patience: time.Minute, Logger: slog.Default(),
		Traceparent: func(context.Context) string { return "" },
	}
	c := must(tenure.New(config))
	lock := must(c.Lock(ctx, "migration", tenure.Static()))
	is(t, c.Close(), nil)
	_, err := c.Lock(ctx, "migration")
	is(t, err, tenure.ErrClosed)

	other := server.Client(t)
	adopted := must(other.Adopt(ctx, lock.Name(), lock.Token()))
	state := must(other.Inspect(ctx, "migration"))
	holder := state.Holders[0]
	equal(t, holder.Name == "ann" && holder.Fence == adopted.Fence(), true)
	equal(t, holder.Mode, "exclusive")
	equal(t, state.Waiting == 0 && !state.Delayed && state.Value == "", true)
	for state, err := range other.Watch(ctx, "migration") {
		if !must(state, err).Locked() {
			break
		}
		is(t, adopted.Release(ctx), nil)
	}
	var cluster struct{ Leader int }
	is(t, other.Request(ctx, "GET", "/v1/cluster", nil, &cluster), nil)
	equal(t, cluster.Leader, 1)

	server.Close()
	config.Patience = 100 * time.Millisecond
	_, err = must(tenure.New(config)).Inspect(ctx, "migration")
	is(t, err, tenure.ErrUnavailable)
}

func TestLocks(t *testing.T) {
	ctx := t.Context()
	c := tenuretest.NewClient(t)
	options := []tenure.Option{tenure.TTL(time.Minute), tenure.Wait(time.Minute), tenure.LockDelay(time.Second)}
	lock := must(c.Lock(ctx, "a", options...))
	equal(t, lock.Err() == nil && !lock.Revoked(), true)
	_, ok, err := c.TryLock(ctx, "a")
	equal(t, ok || err != nil, false)
	_, err = c.Lock(ctx, "a", tenure.Wait(0))
	held := refusal(t, err)
	equal(t, held.Code == "held" && held.Status == 423 && held.Field == "" && held.Detail != "", true)
	equal(t, held.Holders[0].Fence, lock.Fence())
	_, err = c.Lock(lock.Context(), "a")
	is(t, err, tenure.ErrDeadlock)
	is(t, lock.Release(ctx), nil)
	is(t, lock.Err(), tenure.ErrReleased)

	one := must(c.LockAll(ctx, []string{"b", "a"}, tenure.Shared()))
	two := must(c.Lock(ctx, "b", tenure.Shared()))
	equal(t, one.Name() == "a" && one.Fence() < two.Fence(), true)
	pool := must(c.Lock(ctx, tenure.Pairs{"pool": "gpu"}.String(), tenure.Capacity(3), tenure.Permits(2)))
	equal(t, must(c.Inspect(ctx, `{pool="gpu"}`)).Holders[0].Permits, 2)
	text := must(c.Lock(ctx, tenure.Quote("{pool=gpu}")))
	equal(t, text.Name(), `"{pool=gpu}"`)
	for _, lock := range []*tenure.Lock{one, two, pool, text} {
		is(t, lock.Release(ctx), nil)
	}

	outlast := func(ctx context.Context, _ *tenure.Lock) error {
		<-ctx.Done()
		return ctx.Err()
	}
	is(t, c.WithLock(ctx, "lost", outlast, tenure.TTL(3*time.Second), tenure.NoRenew()), tenure.ErrLost)
}

func TestLimits(t *testing.T) {
	ctx := t.Context()
	c := tenuretest.NewClient(t)
	web := tenure.Pairs{"repo": "web"}
	is(t, c.SetLimit(ctx, "per-repo", "repo", 1), nil)
	permit := must(c.Admit(ctx, web))
	_, err := c.Lock(ctx, "build", tenure.Limits(web), tenure.Wait(0))
	equal(t, refusal(t, err).Code, "limited")
	is(t, c.SetLimit(ctx, "per-repo", "repo", tenure.Unlimited), nil)
	is(t, must(c.Lock(ctx, "build", tenure.Limits(web))).Release(ctx), nil)
	is(t, permit.Release(ctx), nil)
	is(t, c.RemoveLimit(ctx, "per-repo"), nil)
}

func TestQueues(t *testing.T) {
	ctx := t.Context()
	c := tenuretest.NewClient(t)
	cart := tenure.Channel(tenure.Pairs{"name": "cart"})
	must(c.Push(ctx, "jobs", []byte("v1"), cart))
	options := []tenure.PushOption{cart, tenure.Replace(), tenure.Priority(7), tenure.Attempts(3), tenure.RetryAtBack()}
	id := must(c.Push(ctx, "jobs", []byte("v2"), options...))
	must(c.Push(ctx, "jobs", []byte("later"), tenure.Delay(time.Hour)))
	item := must(c.Take(ctx, "jobs", tenure.Selector(`name="cart"`), tenure.Order("priority")))
	equal(t, item.ID == id && string(item.Data) == "v2" && item.Attempt == 1, true)
	equal(t, item.Channel, `{name="cart"}`)
	is(t, item.Fail(ctx, errors.New("no stock")), nil)
	item = must(c.Take(ctx, "jobs"))
	equal(t, item.Attempt, 2)
	is(t, item.Done(ctx), nil)
	_, err := c.Take(ctx, "jobs", tenure.Wait(0))
	equal(t, refusal(t, err).Code, "no-item")
}

func TestElections(t *testing.T) {
	ctx := t.Context()
	c := tenuretest.NewClient(t)
	lead := must(c.Campaign(ctx, "scheduler", "first"))
	is(t, lead.Proclaim(ctx, "second"), nil)
	for leader, err := range c.Observe(ctx, "scheduler") {
		is(t, err, nil)
		equal(t, leader.Fence == lead.Fence() && leader.Value == "second" && leader.Holder != "", true)
		break
	}
	is(t, lead.Resign(ctx), nil)
	equal(t, must(c.Leader(ctx, "scheduler")), nil)
}
