package tenure_test

import (
	"fmt"
	"io"
	"net/http"
	"runtime"
	"syscall"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

const (
	attachedAnswer = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{}\n\r\n"
	lastChunk      = "0\r\n\r\n"
)

// witness writes an answer, and reports how the client ends the connection: nil means by a FIN.
func witness(answer string, ends chan<- error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			defer conn.Close()
			io.WriteString(conn, answer)
			_, err = io.Copy(io.Discard, conn)
		}
		ends <- err
	}
}

func TestALockIsAttachedOnlyOnRequestAndUntilItsRelease(t *testing.T) {
	plain := Must(c.Lock(ctx, t.Name()))
	Equal(t, plain.Attached(), false)
	Expect(t, plain.Release(ctx), nil)

	lead := Must(c.Campaign(ctx, t.Name(), "here", tenure.ReleaseOnExit()))
	Equal(t, lead.Attached(), true)
	Expect(t, lead.Resign(ctx), nil)
	Equal(t, lead.Attached(), false)
}

func TestALivingProcessResetsItsAttachment(t *testing.T) {
	for name, end := range map[string]func(*tenure.Client, *tenure.Lock) error{
		"release": func(_ *tenure.Client, lock *tenure.Lock) error { return lock.Release(ctx) },
		"close":   func(client *tenure.Client, _ *tenure.Lock) error { return client.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			ends := make(chan error, 1)
			client := clientOf(t, 0, NewMock(t, OK(Granted), witness(attachedAnswer, ends), OK("{}")))
			lock := Must(client.Lock(ctx, "a", tenure.ReleaseOnExit(), tenure.Static()))
			Equal(t, lock.Attached(), true)
			Expect(t, end(client, lock), nil)
			Equal(t, lock.Attached(), false)
			Expect(t, <-ends, syscall.ECONNRESET)
		})
	}
}

func TestAnEndedOrUnansweredAttachmentIsResetAndRepeated(t *testing.T) {
	for name, answer := range map[string]string{"ended": attachedAnswer + lastChunk, "unanswered": "", "garbled": "?\r\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ends := make(chan error, 2)
			m := NewMock(t, OK(Granted), witness(answer, ends), witness(attachedAnswer, ends))
			Must(clientOf(t, 0, m).Lock(ctx, "a", tenure.ReleaseOnExit(), tenure.AtLeast(time.Minute)))
			Expect(t, <-ends, syscall.ECONNRESET)
			<-m.Requests
			<-m.Requests
			again := <-m.Requests
			Mentions(t, BodyOf(again), again.RemoteAddr, `"at_least":"60000ms"`)
		})
	}
}

func TestAnotherServerGetsTheAttachmentThatOneRefuses(t *testing.T) {
	for _, refuse := range []http.HandlerFunc{Refuse(429, "busy"), Refuse(400, "unsupported"), HangUp} {
		second := NewMock(t, witness(attachedAnswer, make(chan error, 1)))
		client := clientOf(t, 0, NewMock(t, OK(Granted), refuse), second)
		Equal(t, Must(client.Lock(ctx, "a", tenure.ReleaseOnExit())).Attached(), true)
	}
}

func TestOnlyAMemberOfTheSameGroupGetsAnAttachment(t *testing.T) {
	memberOf := func(group string) *Mock {
		return NewMock(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Tenure-Group", group)
			witness(attachedAnswer, make(chan error, 1))(w, r)
		})
	}
	stranger, member := memberOf("theirs"), memberOf("ours")
	grant := func(w http.ResponseWriter, r *http.Request) {
		const list = `{"version":"1","group":"ours","addresses":["%v","%v"]}`
		w.Header().Set("Tenure-Members", fmt.Sprintf(list, stranger.Listener.Addr(), member.Listener.Addr()))
		OK(Granted)(w, r)
	}
	balancer := NewMock(t, grant, Refuse(400, "unsupported"))
	client := newClient(t, tenure.Config{URLs: []string{balancer.URL}, Discovery: tenure.On})
	Equal(t, Must(client.Lock(ctx, "a", tenure.ReleaseOnExit())).Attached(), true)
	Equal(t, (<-member.Requests).Header.Get("Tenure-Group"), "ours")
	Equal(t, len(stranger.Requests), 0)
}

func TestALastingRefusalLeavesAPlainLeaseAndOneWarning(t *testing.T) {
	m := NewMock(t, OK(Granted), Refuse(400, "unsupported"), OK(Granted), Reply(404, "text/html", "<p>"))
	lines := make(LogLines, 10)
	client := newClient(t, tenure.Config{URLs: []string{m.URL}, Logger: lines.Logger()})
	for range 2 {
		lock := Must(client.Lock(ctx, "a", tenure.ReleaseOnExit()))
		Expect(t, lock.Err(), nil)
		Equal(t, lock.Attached(), false)
		defer runtime.KeepAlive(lock) // a collected lock would add a warning
	}
	Equal(t, len(lines), 1)
	Mentions(t, <-lines, "ReleaseOnExit", "plain lease", "unsupported")
}

func TestABookingRefusesReleaseOnExit(t *testing.T) {
	_, err := c.BookWhenFree(ctx, t.Name(), "ann", time.Minute, tenure.ReleaseOnExit())
	Mentions(t, err, "leave out ReleaseOnExit")
}
