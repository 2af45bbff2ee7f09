// A program that was written with the Go client of 6e5f3aa01. It calls what is new in it.
// It needs the program tenure in the variable TENURE.
package program

import (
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

func connect(t *testing.T) *tenure.Client {
	tenuretest.Isolate()
	server := must(tenuretest.Start())
	t.Cleanup(func() { server.Close() })
	config := server.Config()
	config.Proxy = "none"
	config.IgnoreIsolation = false
	return must(tenure.New(config))
}

func TestBookings(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	const day = 24 * time.Hour
	granted := must(c.BookWhenFree(ctx, "rig", "ann", day))
	check(t, !granted.Queued() && granted == tenure.Booking{Name: "rig", Fence: granted.Fence})
	queued := must(c.BookWhenFree(ctx, "rig", "bob", day, tenure.Wait(30*day)))
	check(t, queued.Queued() && queued.Ticket != "" && queued.Position == 1)
	check(t, must(c.CancelBooking(ctx, "rig", "ann")))
	begun, isFound, err := c.FindOwned(ctx, "rig", "bob")
	check(t, err == nil && isFound && must(begun.Shorten(ctx, time.Hour)) == time.Hour)
	check(t, must(c.CancelBooking(ctx, "rig", "bob")) && !must(c.CancelBooking(ctx, "rig", "bob")))
	check(t, c.Close() == nil)
}

func TestPools(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	for _, os := range []string{"9", "14"} {
		check(t, c.Request(ctx, "POST", "locks/dev/"+os+":label", map[string]any{"set": "os=" + os}, nil) == nil)
	}
	const labels = "os>=13 and not loaner=yes"
	lock := must(c.LockFromPool(ctx, labels, 1, tenure.Pick("round-robin"), tenure.NoRenew()))
	check(t, lock.Name() == "dev/14" && lock.Renew(ctx, time.Hour) == nil)
	check(t, must(c.BookFromPool(ctx, labels, "qa", time.Hour, tenure.Pick("random"))).Queued())
	check(t, must(c.CancelPoolBooking(ctx, labels, "qa")))
	check(t, lock.Release(ctx) == nil && c.Close() == nil)
}
