package tenure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
)

var (
	errTimeout      = errors.New("no answer")
	errStillWaiting = errors.New("no majority has ended the wait")
)

// An answer comes from Tenure, not from a proxy or another service.
type answer struct {
	body       []byte
	sent       time.Duration // when its attempt was sent
	index      uint64        // its position in the log
	retryAfter time.Duration
}

// A foreignAnswer is an answer that is not of Tenure's API.
type foreignAnswer struct {
	status int
	text   string // if it is plain text, as when a server asks for TLS
}

func (a foreignAnswer) Error() string {
	if a.text != "" {
		return fmt.Sprintf("status %d: %.200q", a.status, a.text)
	}
	return fmt.Sprintf("status %d, and not an answer of Tenure", a.status)
}

// attempt sends the request once. A refusal has both an answer and an error.
func (c *call) attempt(ctx context.Context, s *server, index uint64) (*answer, error) {
	e, err := c.exchange(ctx, index)
	if err != nil {
		return nil, invalidRequest{fmt.Errorf("tenure: encoding the request: %w", err)}
	}
	if s.isLearned() {
		e.header.Set("Tenure-Group", s.group)
	}
	sent := c.t.now()
	var res *response
	if c.r.claim != nil && c.r.claim.waits() {
		res, err = c.await(ctx, s, e)
	} else {
		res, err = c.roundTrip(ctx, s, e)
	}
	if err != nil {
		return nil, err
	}
	if res.status < 500 {
		s.answered.Store(int64(c.t.now()))
	}
	if !c.r.isRaw {
		c.t.owner.followHint(s, res)
	}
	a, err := c.read(ctx, res, sent)
	if s.isLearned() && isUnauthenticated(err) { // not final: a configured server may need no API key
		return a, errors.New(err.Error())
	}
	return a, err
}

func (c *call) exchange(ctx context.Context, index uint64) (e exchange, err error) {
	r := c.r
	e = exchange{method: r.method, path: r.path, header: c.t.header(), onSend: func() { r.wasSent.Store(true) }}
	set := func(name, value string) {
		// Such as the line end after a token from a file, which no header may contain.
		if value = strings.Join(strings.FieldsFunc(value, unicode.IsControl), " "); value != "" {
			e.header.Set(name, value)
		}
	}
	set("Lock-Token", r.token)
	set("Idempotency-Key", r.key.text)
	if isRelease := r.method == "DELETE" && r.token != ""; r.key.text != "" && !isRelease {
		set("Sent-After", strconv.FormatUint(index, 10))
	}
	if c.t.traceparent != nil && !r.isRenewal {
		set("Traceparent", c.t.traceparent(ctx))
	}
	body := r.body
	if r.claim != nil {
		body = r.claim.body(c.t.now())
	}
	if body != nil {
		set("Content-Type", "application/json")
		e.body, err = json.Marshal(body)
	}
	return e, err
}

// roundTrip is the attempt of a request that does not wait for a lock.
func (c *call) roundTrip(ctx context.Context, s *server, e exchange) (*response, error) {
	began := c.t.now()
	if !c.r.isRenewal { // whose attempts outlast their timeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.r.poll+min(c.timeout, c.deadline-began))
		defer cancel()
	}
	res, err := s.roundTrip(ctx, e)
	if err != nil && ctx.Err() != nil {
		return nil, errTimeout
	}
	if err == nil && c.r.poll == 0 {
		c.t.latency.Store(int64(c.t.now() - began))
	}
	return res, err
}

func (c *call) read(ctx context.Context, res *response, sent time.Duration) (*answer, error) {
	var body struct {
		Error
		Status     any // hides that of Error: in other answers it is no number
		Warnings   []string
		RetryAfter int64 `json:"retry_after_ms"`
	}
	kind := res.header.Get("Content-Type")
	isRefusal := strings.HasPrefix(kind, "application/problem+json")
	isSuccess := strings.HasPrefix(kind, "application/json") && res.status/100 == 2
	var syntax *json.SyntaxError
	if errors.As(json.Unmarshal(res.body, &body), &syntax) || !isSuccess && !(isRefusal && body.Code != "") {
		foreign := foreignAnswer{status: res.status}
		if strings.HasPrefix(kind, "text/plain") {
			foreign.text = strings.TrimSpace(string(res.body))
		}
		return nil, foreign
	}
	a := &answer{body: res.body, sent: sent, index: noteIndex(c.index(), res), retryAfter: fromMillis(body.RetryAfter)}
	for _, warning := range body.Warnings {
		if c.t.isNewWarning(warning) {
			c.log(ctx, slog.LevelWarn, "tenure: the server warns", "warning", warning)
		}
	}
	if isRefusal {
		body.Error.Status = res.status
		if isUnauthenticated(&body.Error) && c.t.apiKey() == "" { // the server's advice is for the command line
			body.Detail = "not authenticated: set Config.APIKey or TENURE_API_KEY"
		}
		return a, &body.Error
	}
	if res.status == http.StatusAccepted && !c.r.acceptsTicket {
		return a, errStillWaiting
	}
	return a, nil
}

// isFinal reports whether an attempt at any server would fail in the same way.
func (c *call) isFinal(err error) bool {
	if isUnauthenticated(err) && c.t.apiKey() != "" { // a server that lags may not know a new API key
		return false
	}
	switch err := err.(type) {
	case invalidRequest:
		return true
	case *Error:
		return err.Code == "quota" || err.Code != "late" && err.Status != 429 && err.Status < 500
	}
	return false
}

// isPermanent reports whether another attempt at the same server would fail in
// the same way.
func isPermanent(err error) bool {
	foreign, _ := err.(foreignAnswer)
	return isUntrusted(err) || isUnauthenticated(err) || foreign.status == 401 || foreign.status == 403 || foreign.status == 413
}

func isUnauthenticated(err error) bool {
	return hasCode(err, "unauthenticated")
}

func isUntrusted(err error) bool {
	var untrusted *tls.CertificateVerificationError
	return errors.As(err, &untrusted)
}

func isForAnotherHost(err error) bool {
	return errors.As(err, new(x509.HostnameError))
}
