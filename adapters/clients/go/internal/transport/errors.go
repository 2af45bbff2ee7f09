package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// Package tenure describes these.
var (
	ErrUnavailable = errors.New("tenure: unavailable")
	ErrClosed      = errors.New("tenure: client closed")
)

var (
	errTimeout      = errors.New("no answer")
	errStillWaiting = errors.New("no majority has ended the wait")
)

// A Refusal is an error of Tenure's API.
type Refusal struct {
	Code, Detail string
	Status       int
	Body         []byte
	field        string
}

func (r *Refusal) Error() string { return fmt.Sprintf("%s (%s)", r.Detail, r.Code) }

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

// An invalidRequest cannot be written as HTTP.
type invalidRequest struct{ error }

// ContextError returns an error that matches both the error and the cause of a
// context that has ended.
func ContextError(ctx context.Context) error {
	err, cause := ctx.Err(), context.Cause(ctx)
	if cause == err || cause == ErrClosed {
		return cause
	}
	return fmt.Errorf("%w: %w", err, cause)
}

func hasCode(err error, code string) bool {
	refusal, ok := err.(*Refusal)
	return ok && refusal.Code == code
}

// isPermanent reports whether another attempt at the same server would fail in
// the same way.
func isPermanent(err error) bool {
	foreign, _ := err.(foreignAnswer)
	return isUntrusted(err) || isUnauthenticated(err) || needsProxyCredentials(err) ||
		foreign.status == 401 || foreign.status == 403 || foreign.status == 413
}

func isUnauthenticated(err error) bool {
	return hasCode(err, "unauthenticated")
}

func isUntrusted(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError))
}

func isForAnotherHost(err error) bool {
	return errors.As(err, new(x509.HostnameError))
}

func isRefused(err error) bool {
	const refusedOnWindows = syscall.Errno(10061)
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, refusedOnWindows)
}

// mayNeedProxy reports whether a network without direct connections would cause the failure.
func mayNeedProxy(err error) bool {
	return err == errTimeout || errors.As(err, new(net.Error))
}

// isUnreachable reports whether no connection could be opened.
func isUnreachable(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op == "dial"
}
