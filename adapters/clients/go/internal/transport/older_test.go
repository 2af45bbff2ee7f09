package transport

import (
	"strings"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func TestEachAttemptBeginsInTheUsualForm(t *testing.T) {
	for _, field := range []string{"name", "ask_again"} {
		m := NewMock(t, RefuseField(field), Refuse(503, "not-ready"), served)
		Expect(t, clientOf(t, 0, m).wait(ctx), nil)
		for _, want := range []string{"/v1/locks/-?name=a", "/v1/locks/a", "/v1/locks/-?name=a"} {
			r := <-m.Requests
			Equal(t, r.RequestURI, want)
			Equal(t, strings.Contains(BodyOf(r), "ask_again"), want != "/v1/locks/a")
		}
	}
}

func TestOnlyTheClientsOwnRequestsHaveAnOlderForm(t *testing.T) {
	m := NewMock(t, RefuseField("name"))
	Equal(t, hasCode(clientOf(t, 0, m).raw(), "unknown-field"), true)
	Equal(t, len(m.Requests), 1)
	Equal(t, hasCode(clientOf(t, 0, m).push(), "unknown-field"), true)
	Equal(t, len(m.Requests), 3)
}

func TestAnOldKeyIsNotSentInTheOlderForm(t *testing.T) {
	var client *client
	client = clientOf(t, time.Hour, NewMock(t, after(50*time.Second, &client, RefuseField("name")), served))
	Expect(t, client.push(), ErrUnavailable)
}

func TestTheSilenceOfAnOlderServerIsNoFailureOfAWait(t *testing.T) {
	t.Parallel()
	refusal := RefuseField("name")
	older := NewMock(t, refusal, Silence, refusal, served)
	other := NewMock(t, served)
	Expect(t, clientOf(t, 5*time.Second, older, other).wait(ctx), nil)
	Equal(t, len(older.Requests), 4)
	Equal(t, len(other.Requests), 0)
}
