package transport

import (
	"context"
	"net/http"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func suggest(ms string) http.HandlerFunc {
	return Reply(202, "application/json", `{"ticket":"1","ask_again_ms":`+ms+`}`)
}

func expectAskAgain(t *testing.T, m *Mock, millis ...string) {
	t.Helper()
	for _, ms := range millis {
		Mentions(t, BodyOf(<-m.Requests), `"ask_again":"`+ms+`ms"`)
	}
}

func TestADistantClaimAsksRarelyExceptAfterAFailure(t *testing.T) {
	var client *client
	far, cut := suggest("13999"), after(10*time.Second, &client, Reply(504, "text/html", ""))
	m := NewMock(t, far, stillWaiting, far, cut, far, after(distrust, &client, far), served)
	client = clientOf(t, 9*time.Second, m)
	Expect(t, client.wait(ctx), nil)
	expectAskAgain(t, m, "2000", "13999", "2000", "13999", "2000", "2000", "13999")
}

func TestAClaimIgnoresAnUnfitSuggestion(t *testing.T) {
	for _, ms := range []string{"1", "14001", `"3000"`, "3000.5"} {
		m := NewMock(t, suggest(ms), served)
		Expect(t, clientOf(t, time.Minute, m).wait(ctx), nil)
		expectAskAgain(t, m, "2000", "2000")
	}
	m := NewMock(t, suggest("14000"), served, suggest("14000"), served)
	client := clientOf(t, time.Minute, m)
	brief, cancel := context.WithTimeout(ctx, 40*time.Second)
	defer cancel()
	Expect(t, client.wait(brief), nil)
	claim := client.newClaim()
	claim.WaitsUntil = client.Now() + 40*time.Second
	Expect(t, client.do(ctx, claim), nil)
	expectAskAgain(t, m, "2000", "2000", "2000", "2000")
}

func TestACancelledLongAttemptDoesNotCountAsSilence(t *testing.T) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	m := NewMock(t, suggest("14000"), func(_ http.ResponseWriter, r *http.Request) { cancel(); <-r.Context().Done() })
	client := clientOf(t, time.Minute, m)
	Expect(t, client.wait(waiting), context.Canceled)
	Equal(t, client.configured()[0].silentSince.Load(), 0)
}
