package transport

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// askAgain is that of a call without a deadline.
const askAgain = FirstTimeout

var stillWaiting = Reply(202, "application/json", `{"ticket":"1"}`)

// after answers when the client's clock has advanced.
func after(d time.Duration, c **client, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { (*c).suspend(d); next(w, r) }
}

func TestAWaitAsksTheSameServerAgainBeyondItsPatience(t *testing.T) {
	var client *client
	waiting := after(askAgain, &client, stillWaiting)
	m, other := NewMock(t, waiting, waiting, waiting, served), NewMock(t, served)
	client = clientOf(t, time.Second, m, other)
	Expect(t, client.wait(ctx), nil)
	Equal(t, len(other.Requests), 0)
	first := <-m.Requests
	Mentions(t, BodyOf(first), `"ask_again":"2000ms"`, `"wait":"86400000ms"`)
	for range 3 {
		Equal(t, (<-m.Requests).Header.Get("Idempotency-Key"), first.Header.Get("Idempotency-Key"))
	}
	Equal(t, client.Latency(), 0)
}

func TestAWaitOutlastsASuspend(t *testing.T) {
	for _, outcome := range []http.HandlerFunc{stillWaiting, Refuse(412, "late"), HangUp} {
		var client *client
		client = clientOf(t, time.Second, NewMock(t, after(48*time.Hour, &client, outcome), served))
		Expect(t, client.wait(ctx), nil)
	}
}

func TestAWaitEndsOnePatienceAfterItsTime(t *testing.T) {
	var client *client
	m := NewMock(t, after(askAgain, &client, stillWaiting))
	client = clientOf(t, 10*time.Second, m)
	claim := client.newClaim()
	claim.WaitsUntil = client.Now() + 10*time.Second
	Expect(t, client.do(ctx, claim), ErrUnavailable)
	Equal(t, len(m.Requests) <= 10, true)
}

func TestAWaitThatWasHealthyFailsAfterItsPatience(t *testing.T) {
	var client *client
	m := NewMock(t, stillWaiting, after(askAgain, &client, Refuse(503, "no-quorum")))
	client = clientOf(t, 2*askAgain, m)
	Expect(t, client.wait(ctx), ErrUnavailable)
	Equal(t, len(m.Requests), 3)
}

func TestAHealthyWaitForgetsEarlierFailures(t *testing.T) {
	unknown := Refuse(401, "unauthenticated")
	lagging, restarting := NewMock(t, unknown, served), NewMock(t, stillWaiting, Refuse(503, "not-ready"))
	client := newClient(t, settings.Arguments{URLs: []string{lagging.URL, restarting.URL}, APIKey: "tnr_new"}, Options{})
	Expect(t, client.wait(ctx), nil)
}

func TestAWaitKeepsTheMembersCurrent(t *testing.T) {
	other := memberOf(t, "Home")
	home := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Tenure-Members", `{"version":"1","group":"Home","addresses":["`+other.address()+`"]}`)
		stillWaiting(w, r)
	}, HangUp)
	Expect(t, newClient(t, settings.Arguments{URLs: []string{home.URL}}, Options{}).wait(ctx), nil)
}

func TestManyWaitsKeepTheirConnections(t *testing.T) {
	const claims = 500
	var arrived atomic.Int64
	allOpen := []chan struct{}{make(chan struct{}), make(chan struct{})}
	m := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
		count := arrived.Add(1)
		round := allOpen[(count-1)/claims]
		if count%claims == 0 {
			close(round)
		}
		<-round
		served(w, r)
	})
	client := clientOf(t, time.Minute, m)
	client.turns = newTurns(claims)         // the mock ignores ask_again
	client.latency.Store(int64(maxTimeout)) // so that no attempt times out
	for range allOpen {                     // all connections are idle in between, which is the worst case
		var waits sync.WaitGroup
		for range claims {
			waits.Add(1)
			go func() {
				defer waits.Done()
				if err := client.wait(ctx); err != nil {
					t.Error(err)
				}
			}()
		}
		waits.Wait()
	}
	connections := map[string]bool{}
	for len(m.Requests) > 0 {
		connections[(<-m.Requests).RemoteAddr] = true
	}
	Equal(t, len(connections), claims)
}
