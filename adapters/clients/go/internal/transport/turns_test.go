package transport

import (
	"bytes"
	"context"
	"runtime"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func (ts turns) takeAll() {
	for range cap(ts.taken) {
		ts.taken <- struct{}{}
	}
}

func countQueued() (count int) {
	stacks := make([]byte, 16<<20)
	for stack := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
		if bytes.Contains(stack, []byte("[select")) && bytes.Contains(stack, []byte("(*call).queue(")) {
			count++
		}
	}
	return count
}

// enqueue returns when a request waits for its turn.
func (c *client) enqueue(ctx context.Context, r *Request) <-chan error {
	before, result := countQueued(), make(chan error, 1)
	go func() { result <- c.do(ctx, r) }()
	for countQueued() == before && len(result) == 0 {
		runtime.Gosched()
	}
	return result
}

func TestRenewalsAndReleasesPassNewRequests(t *testing.T) {
	m := NewMock(t, served)
	client := clientOf(t, time.Minute, m)
	// Without spare files a request keeps its turn until the answer, so none overtakes it on the way.
	openAttempts.Add(spareFiles())
	defer openAttempts.Add(-spareFiles())
	client.turns.takeAll()
	claim := client.enqueue(ctx, client.newClaim())
	release := client.enqueue(ctx, &Request{Method: "DELETE", Path: "/locks/a", Token: "1.0"})
	Expect(t, client.renew(time.Hour), nil)
	client.turns.end()
	Expect(t, <-release, nil)
	Expect(t, <-claim, nil)
	for _, method := range []string{"PATCH", "DELETE", "POST"} {
		Equal(t, (<-m.Requests).Method, method)
	}
}

func TestARenewalDoesNotWaitLongForOtherRenewals(t *testing.T) {
	client := clientOf(t, time.Minute, NewMock(t, served))
	client.renewalTurns.takeAll()
	Expect(t, client.renew(200*time.Millisecond), nil)
	Equal(t, len(client.renewalTurns.taken), maxTurns)
}

func TestAQueueThatMovesUsesUpNeitherPatienceNorKeys(t *testing.T) {
	client := clientOf(t, time.Minute, NewMock(t, served))
	client.turns.takeAll()
	r := client.newClaim()
	r.WaitsUntil = client.Now() + time.Second
	claim := client.enqueue(ctx, r)
	push := client.enqueue(ctx, &Request{Method: "POST", Path: "/queues/q/items", Key: client.NewKey()})
	client.suspend(time.Hour)
	Expect(t, client.renew(time.Hour), nil)
	client.turns.end()
	Expect(t, <-claim, nil)
	Expect(t, <-push, nil)
}

func TestAQueuedRequestEndsWithItsPatienceOrContext(t *testing.T) {
	m := NewMock(t, served)
	client := clientOf(t, time.Hour, m)
	client.turns.takeAll()
	Expect(t, client.do(ctx, &Request{Method: "GET", Path: "/locks", Patience: 50 * time.Millisecond}), ErrUnavailable)
	short, cancel := context.WithCancel(ctx)
	claim := client.enqueue(short, client.newClaim())
	cancel()
	Expect(t, <-claim, context.Canceled)
	Equal(t, len(m.Requests), 0)
	Equal(t, len(client.turns.taken), maxTurns)
}

func TestARequestChoosesItsServerAtItsTurn(t *testing.T) {
	failing := NewMock(t, Refuse(503, "no-quorum"))
	client := clientOf(t, time.Minute, failing, NewMock(t, served))
	client.turns.takeAll()
	claim := client.enqueue(ctx, client.newClaim())
	Expect(t, client.renew(time.Hour), nil)
	client.turns.end()
	Expect(t, <-claim, nil)
	Equal(t, len(failing.Requests), 1)
}

func TestWaitingClaimsAndPollsGiveUpTheirTurns(t *testing.T) {
	m := NewMock(t, stillWaiting, Silence)
	client := clientOf(t, time.Minute, m)
	openAttempts.Add(spareFiles())
	defer openAttempts.Add(-spareFiles())
	client.latency.Store(int64(maxTimeout)) // so that no attempt times out
	go client.wait(t.Context())
	Mentions(t, BodyOf(<-m.Requests), `"ask_again":"50ms"`)
	Mentions(t, BodyOf(<-m.Requests), `"ask_again":"2000ms"`)
	Equal(t, len(client.turns.taken), 0)
	go client.do(t.Context(), &Request{Method: "GET", Path: "/locks/a", Poll: time.Minute})
	<-m.Requests
	Equal(t, len(client.turns.taken), 0)
}

func TestAnAttemptKeepsItsTurnWhileManyDialsOutliveTheirRequests(t *testing.T) {
	m := NewMock(t, Silence)
	client := clientOf(t, time.Minute, m)
	client.latency.Store(int64(maxTimeout)) // so that no attempt times out
	for taken := range 2 {
		go client.do(t.Context(), &Request{Method: "GET", Path: "/locks/a"})
		<-m.Requests
		Equal(t, len(client.turns.taken), taken)
		client.configured()[0].dials.Add(maxTurns)
	}
}
