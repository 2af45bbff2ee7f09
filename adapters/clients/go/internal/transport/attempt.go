package transport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// An Answer comes from Tenure, not from a proxy or another service.
type Answer struct {
	Sent  time.Duration // when its attempt was sent
	Index uint64        // its position in the log

	body       []byte
	retryAfter time.Duration
	askAgain   time.Duration
}

// errRepeat asks for another attempt at the same server.
var errRepeat = errors.New("the API key, the zone or the wait has changed")

// attempt sends the request to one server. A refusal has both an answer and an error.
func (c *call) attempt(ctx context.Context, s *server, index uint64) (*Answer, error) {
	a, err := c.send(ctx, s, exchange{path: c.r.Path}, index)
	if needsOlderForm(err) && !c.r.IsRaw {
		return c.sendOlderForm(ctx, s)
	}
	return a, err
}

// send sends the request once. Of the exchange, only the path and the form are given.
func (c *call) send(ctx context.Context, s *server, e exchange, index uint64) (*Answer, error) {
	root := c.t.zone.root()
	if !c.r.isAbsolute() {
		e.path = root + "/" + strings.TrimPrefix(e.path, "/")
	}
	if isLong := c.r.Poll != 0 || c.r.WaitsUntil != 0 && (c.isWaiting || e.isOlderForm); !isLong {
		// A request may get a connection that has become free, while its own dial goes on.
		e.keepsTurn = openAttempts.Add(1) > spareFiles() || s.dials.Load() >= maxTurns
		defer openAttempts.Add(-1)
	}
	err := c.complete(ctx, &e, index)
	if err != nil {
		return nil, invalidRequest{fmt.Errorf("tenure: encoding the request: %w", err)}
	}
	asksForMembers := s.host.list != c.t.owner && strings.HasPrefix(e.path, "/v1/")
	if asksForMembers {
		e.header.Set("Tenure-Members", c.t.memberList.Load().Version)
	}
	sent := c.t.Now()
	var res *response
	if c.r.WaitsUntil != 0 {
		res, err = c.await(ctx, s, e)
	} else {
		res, err = c.roundTrip(ctx, s, e)
	}
	if err != nil {
		return nil, err
	}
	if !c.r.isAbsolute() {
		c.t.followOwner(s, res)
	}
	a, err := c.read(ctx, s, res, sent)
	if err == errStillWaiting && c.r.WaitsUntil != 0 && !e.isOlderForm {
		err = errAskAgain
	}
	if asksForMembers && a != nil {
		c.t.followMembers(s, res)
	}
	if asksForMembers && !isUnauthenticated(err) && (err == nil || err == errAskAgain || c.isFinal(err)) {
		c.t.noteCurrentList() // the answer would have had a newer one
		if c.t.hasNoCluster && !c.t.memberList.Load().Dev && c.t.IsNewWarning(noCluster) {
			c.log(ctx, slog.LevelWarn, noCluster)
		}
	}
	if isUnauthenticated(err) && res.key != c.t.apiKey() { // its file was replaced, as during a long wait
		return nil, errRepeat
	}
	if !c.r.isAbsolute() && root != defaultRoot && c.leaveMissingZone(ctx, err) {
		return nil, errRepeat
	}
	if refusal, ok := err.(*Refusal); ok && c.r.HasLongWait && (refusal.field == "wait" || refusal.Code == "invalid") {
		c.r.HasLongWait = false
		return nil, errRepeat
	}
	if s.isLearned() && isUnauthenticated(err) { // not final: a configured server may need no API key
		return a, errors.New(err.Error())
	}
	return a, err
}

// complete gives an exchange its method, headers and body.
func (c *call) complete(ctx context.Context, e *exchange, index uint64) (err error) {
	r := c.r
	e.method, e.header, e.withKey = r.Method, http.Header{}, true
	e.onSend = func() {
		if r.unsettled.Add(1); !e.keepsTurn {
			c.endTurn()
		}
	}
	set := func(name, value string) {
		// Such as the line end after a token from a file, which no header may contain.
		if value = strings.Join(strings.FieldsFunc(value, unicode.IsControl), " "); value != "" {
			e.header.Set(name, value)
		}
	}
	set("Lock-Token", r.Token)
	set("Idempotency-Key", r.Key.text)
	if r.IfMatch != 0 {
		set("If-Match", fmt.Sprintf(`"%d"`, r.IfMatch))
	}
	// A late copy of a release or a withdrawal is harmless.
	if isRelease := r.Method == "DELETE" && r.Token != ""; r.Key.text != "" && !isRelease && !r.isWithdrawal {
		set("Sent-After", strconv.FormatUint(index, 10))
	}
	if traceparent := c.t.options.Traceparent; traceparent != nil && !r.IsRenewal && !r.isForMembers {
		set("Traceparent", traceparent(ctx))
	}
	body := r.Body
	if r.Claim != nil {
		claim := maps.Clone(r.Claim)
		if r.WaitsUntil != 0 {
			claim["wait"] = c.remainingWait()
			if e.askAgain = cmp.Or(c.pace.suggested, c.askAgain); e.keepsTurn {
				e.askAgain = askAgainWithTurn
			}
			if !e.isOlderForm {
				claim["ask_again"] = Millis(e.askAgain)
			}
		}
		body = claim
	}
	if body != nil {
		set("Content-Type", "application/json")
		e.body, err = json.Marshal(body)
	}
	return err
}

// roundTrip is the attempt of a request that does not wait for a lock.
func (c *call) roundTrip(ctx context.Context, s *server, e exchange) (*response, error) {
	began := c.t.Now()
	timeout := Forever // the attempts of a renewal outlast their timeout
	if !c.r.IsRenewal {
		timeout = c.r.Poll + min(c.timeout(), c.deadline-began)
	}
	res, err := s.roundTripWithin(ctx, timeout, e)
	if err == nil && c.r.Poll == 0 {
		c.t.latency.Store(int64(c.t.Now() - began))
	}
	return res, err
}

func (c *call) read(ctx context.Context, s *server, res *response, sent time.Duration) (*Answer, error) {
	var body struct {
		Code, Detail, Field, Outcome string
		Warnings                     []string
		RetryAfter                   int64 `json:"retry_after_ms"`
		AskAgain                     int64 `json:"ask_again_ms"`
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
	a := &Answer{Sent: sent, body: res.body, retryAfter: FromMillis(body.RetryAfter), askAgain: FromMillis(body.AskAgain)}
	if !c.r.isForMembers {
		a.Index = noteIndex(c.index(), res)
	}
	c.warnOfKeyExpiry(ctx, res)
	for _, warning := range body.Warnings {
		if c.t.IsNewWarning(warning) {
			c.log(ctx, slog.LevelWarn, "tenure: the server warns", "warning", warning)
		}
	}
	if isRefusal {
		if body.Outcome == "not_applied" {
			c.r.unsettled.Add(-1)
		}
		refusal := &Refusal{Code: body.Code, Detail: body.Detail, Status: res.status, Body: res.body, field: body.Field}
		switch { // the server's advice is for the command line
		case !isUnauthenticated(refusal):
		case c.t.apiKey() == "" && os.Getenv("TENURE_ID_TOKEN") != "":
			refusal.Detail = "not authenticated: this library does not exchange TENURE_ID_TOKEN; run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE"
		case c.t.apiKey() == "":
			refusal.Detail = "not authenticated: set Config.APIKey or TENURE_API_KEY"
		case !s.mayGetKey():
			refusal.Detail = "not authenticated: the API key in client.toml goes to this address only with TLS: use https://, or set TENURE_API_KEY"
		}
		return a, refusal
	}
	if res.status == http.StatusAccepted && !c.r.IsRaw && !c.r.IsBooking {
		return a, errStillWaiting
	}
	return a, nil
}

// warnOfKeyExpiry does so at most once a day.
func (c *call) warnOfKeyExpiry(ctx context.Context, res *response) {
	header := res.header.Get("Tenure-Key-Expires-In")
	if header == "" || len(header) > 9 {
		return
	}
	seconds, err := strconv.ParseUint(header, 10, 32)
	now, due := c.t.Now(), c.t.nextKeyWarning.Load()
	if err == nil && int64(now) >= due && c.t.nextKeyWarning.CompareAndSwap(due, int64(now+24*time.Hour)) {
		at := time.Now().Add(time.Duration(seconds) * time.Second).UTC().Format(time.RFC3339)
		c.log(ctx, slog.LevelWarn, "tenure: the API key expires at "+at+": ask an admin for a new or extended key")
	}
}

// isFinal reports whether an attempt at any server would fail in the same way.
func (c *call) isFinal(err error) bool {
	if isUnauthenticated(err) && c.t.apiKey() != "" { // a server that lags may not know a new API key
		return false
	}
	switch err := err.(type) {
	case invalidRequest:
		return true
	case *Refusal:
		return err.Code == "quota" || err.Code != "late" && err.Status != 429 && err.Status < 500
	}
	return false
}
