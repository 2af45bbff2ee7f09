// A program that was written with the Go client of 3d428976. It calls what is new in it.
// It needs the program tenure in the variable TENURE.
package program

import (
	"errors"
	"slices"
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

func TestPools(t *testing.T) {
	ctx := t.Context()
	server := must(tenuretest.Start())
	defer server.Close()
	c := must(tenure.New(server.Config()))

	names := []string{"gpu/1", "gpu/2"}
	for _, name := range names {
		check(t, c.Request(ctx, "POST", "/v1/locks/"+name+":label", map[string]any{"set": "kind=gpu"}, nil) == nil)
	}
	const day = 24 * time.Hour
	pair := must(c.LockFromPool(ctx, "kind=gpu", 2, tenure.Owner("ann"), tenure.TTL(30*day), tenure.NoRenew()))
	check(t, slices.Equal(pair.Names(), names))

	_, err := c.Lock(ctx, "gpu/2", tenure.Wait(0))
	var refusal *tenure.Error
	check(t, errors.As(err, &refusal))
	remaining := refusal.Blockers[0].RemainingMillis
	expected := tenure.Blocker{Holder: refusal.Holders[0], User: "", Owner: "ann", RemainingMillis: remaining}
	check(t, refusal.Blockers[0] == expected && remaining > (29*day).Milliseconds())

	check(t, must(c.VerifyUnlessRevoked(ctx, "gpu/1", pair.Fence())))
	revocation := map[string]any{"fence": pair.Fence(), "after": "1h", "reason": "needed"}
	check(t, c.Request(ctx, "POST", "/v1/locks/gpu/1:revoke", revocation, nil) == nil)
	check(t, must(c.Verify(ctx, "gpu/1", pair.Fence())) && !must(c.VerifyUnlessRevoked(ctx, "gpu/1", pair.Fence())))
	check(t, pair.Release(ctx) == nil && c.Close() == nil)
}
