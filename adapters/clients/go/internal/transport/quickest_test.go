package transport

import (
	"net/http/httptest"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

func atHome(millis ...time.Duration) (timings []timing) {
	for _, each := range millis {
		timings = append(timings, timing{"Home", each * time.Millisecond})
	}
	return timings
}

func TestOnlyTwoClearWinsInARowMoveAClient(t *testing.T) {
	c := clientOf(t, 0, NewMock(t, served), NewMock(t, served), NewMock(t, served))
	servers, win := c.configured(), atHome(80, 20, 10)
	strangers := append(atHome(80), timing{"Other", 1}, timing{})
	for _, noWin := range [][]timing{atHome(2, 1, 1), atHome(80, 65, 65), strangers} {
		c.compare(servers, win)
		c.compare(servers, noWin)
		Equal(t, c.configured()[0], servers[0])
	}
	c.compare(servers, win)
	c.compare(servers, win)
	c.noteServed(servers[0]) // a claim still waits there
	Equal(t, c.configured()[0], servers[2])
	c.noteFailure(servers[2])
	c.noteServed(servers[1])
	Equal(t, c.configured()[0], servers[1])
}

func TestAQuickServerThatServesNothingIsChosenOnce(t *testing.T) {
	quorumOnly := NewMock(t, Refuse(503, "not-ready"))
	c := clientOf(t, 0, NewMock(t, served), NewMock(t, served), quorumOnly)
	servers := c.configured()
	for range 4 {
		c.compare(servers, atHome(80, 20, 10))
		Expect(t, c.push(), nil)
	}
	Equal(t, len(quorumOnly.Requests), 1)
	Equal(t, c.configured()[0], servers[1])
}

func TestOnlyAReadyServerHasATiming(t *testing.T) {
	starting := newMember(t, httptest.NewServer, hinting("", "Home", Refuse(503, "not-ready")), served)
	c := newClient(t, settings.Arguments{URLs: []string{memberOf(t, "Home").URL, starting.URL}, APIKey: "tnr_1"}, Options{})
	Equal(t, c.timeChecks(c.configured()[0]).group, "Home")
	Equal(t, c.timeChecks(c.configured()[1]).group, "")
	Equal(t, c.configured()[0].pool == nil, true)
}
