// Package mock has servers and checks for the client's tests.
package mock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// Granted answers a claim, a renewal or a push.
const Granted = `{"lock":"a","token":"1.0","fence":1,"ttl_ms":30000,"item":{"item":"1","attempts":1}}`

// A Mock answers with its handlers in turn, and then repeats the last. The client
// checks /readyz in the background, in no fixed order with its other requests. So
// a check gets the next handler without using up its turn, and is not in Requests.
type Mock struct {
	*httptest.Server
	Requests chan *http.Request
}

// NewMock starts a server, which ends with the test.
func NewMock(t *testing.T, handlers ...http.HandlerFunc) *Mock {
	m := &Mock{Requests: make(chan *http.Request, 20_000)}
	var count atomic.Int64
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a client may hang up
		r = r.WithContext(context.WithValue(r.Context(), bodyKey{}, string(body)))
		turn := count.Load()
		if r.URL.Path != "/readyz" {
			turn = count.Add(1) - 1
			m.Requests <- r
		}
		handlers[min(int(turn), len(handlers)-1)](w, r)
	}))
	t.Cleanup(m.Close)
	return m
}

type bodyKey struct{}

// BodyOf returns the body of a request to a [Mock].
func BodyOf(r *http.Request) string { return r.Context().Value(bodyKey{}).(string) }

// Reply answers with a body of any type.
func Reply(status int, kind, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.Header().Set("Lock-Index", "7")
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

// OK answers with success.
func OK(body string) http.HandlerFunc { return Reply(200, "application/json", body) }

// Refuse answers with an error of Tenure.
func Refuse(status int, code string) http.HandlerFunc {
	outcome := "not_applied"
	if status == 500 {
		outcome = "unknown"
	}
	return Reply(status, "application/problem+json", fmt.Sprintf(`{"code":%q,"status":%d,"outcome":%q}`, code, status, outcome))
}

// RefuseField answers as a server that does not know a field.
func RefuseField(field string) http.HandlerFunc {
	return Reply(400, "application/problem+json", fmt.Sprintf(`{"code":"unknown-field","field":%q,"outcome":"not_applied"}`, field))
}

// HangUp closes the connection.
func HangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// Silence never answers.
func Silence(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// LogLines collects what a client logs.
type LogLines chan string

func (l LogLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// Logger returns a logger that writes the warnings here.
func (l LogLines) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Must panics after an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Expect compares with [errors.Is], so a want of nil expects success.
func Expect(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

// Equal ends the test unless two values are equal.
func Equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// Mentions ends the test unless a text or an error has all parts.
func Mentions(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Fatalf("got %v, want %q in it", got, part)
		}
	}
}
