package tenure

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

// Config configures a [Client]. With the zero value, the client reads the
// environment, or else talks to the servers of `tenure serve --dev`.
type Config struct {
	// URLs are the servers' addresses: URLs, HOST:PORT with either port of a
	// server, or bare hosts. One without a scheme uses TLS, unless it is on
	// loopback and CA is empty. Default: TENURE_URLS, else TENURE_ENDPOINTS.
	URLs []string

	// APIKey is a user's API key, or "@FILE". The file is read for each
	// request, so the key can be replaced while locks are held.
	// Default: TENURE_API_KEY.
	APIKey string

	// CA is the cluster's certificate authority: a file, or its PEM text. The
	// file is read for each new connection, so it can be replaced.
	// Default: TENURE_CA, else the system's authorities.
	CA string

	// Zone is the zone of all locks, limits and queues.
	// Default: TENURE_ZONE, else the zone "default".
	Zone string

	// IgnoreEnv keeps the client from reading these environment variables.
	IgnoreEnv bool

	// Holder is the name that others see as the holder of the client's locks.
	// Default: the host and the process ID.
	Holder string

	// Patience is how long a request tries to reach a server before it fails
	// with [ErrUnavailable]. Default: 30 seconds.
	Patience time.Duration

	// Logger gets lost locks and the servers' warnings at level Warn, and
	// retries at level Debug. Default: [slog.Default].
	Logger *slog.Logger

	// Traceparent returns the W3C traceparent of a call's context, or "".
	// The servers' logs name the request by its trace ID. It is not called for
	// renewals.
	Traceparent func(context.Context) string

	isNative bool // URLs come from TENURE_ENDPOINTS, which names native ports
}

func (c Config) withDefaults() Config {
	env := func(name string) string {
		if c.IgnoreEnv {
			return ""
		}
		return unquoted(os.Getenv(name))
	}
	list := strings.Join(c.URLs, ",")
	if len(c.URLs) == 0 {
		c.isNative = env("TENURE_URLS") == "" && env("TENURE_ENDPOINTS") != ""
		list = cmp.Or(env("TENURE_URLS"), env("TENURE_ENDPOINTS"), developmentServers)
	}
	c.URLs = strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	c.APIKey = cmp.Or(unquoted(c.APIKey), env("TENURE_API_KEY"))
	c.CA = cmp.Or(c.CA, env("TENURE_CA"))
	c.Zone = cmp.Or(c.Zone, env("TENURE_ZONE"))
	c.Patience = cmp.Or(c.Patience, 30*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Holder == "" {
		host, _ := os.Hostname() // without one, the process ID still helps
		c.Holder = fmt.Sprintf("%.100s:%d", host, os.Getpid())
	}
	return c
}

// unquoted removes the spaces, byte order mark and quotes that editors and
// environment files leave around a value.
func unquoted(text string) string {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if n := len(text); n >= 2 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return text[1 : n-1]
	}
	return text
}

// readText reads a file, whose path may begin with ~/ for the home directory.
func readText(path string) ([]byte, error) {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		path = home + path[1:]
	}
	text, err := os.ReadFile(path)
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, fmt.Errorf("%s is UTF-16: save it as UTF-8", path)
	}
	return text, err
}

// newTLSConfig returns a function that gives the configuration with the current CA.
func newTLSConfig(ca string) (func() *tls.Config, error) {
	var mu sync.Mutex
	var last []byte
	config := &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	read := func() (err error) {
		pem := []byte(ca)
		if ca != "" && !strings.Contains(ca, "-----BEGIN") {
			if pem, err = readText(ca); err != nil {
				return fmt.Errorf("reading the CA: %w", err)
			}
		}
		if ca == "" || last != nil && bytes.Equal(pem, last) {
			return nil
		}
		if bytes.Count(pem, []byte("-----BEGIN")) != bytes.Count(pem, []byte("-----END")) {
			return errors.New("the CA is truncated: copy it again")
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(bytes.ReplaceAll(pem, []byte("\ufeff"), nil)) {
			return errors.New("the CA holds no PEM certificate: a server has it at /ca.crt")
		}
		last, config = pem, &tls.Config{RootCAs: roots, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
		return nil
	}
	return func() *tls.Config {
		mu.Lock()
		defer mu.Unlock()
		_ = read() // while the file is being replaced, the last CA serves
		return config
	}, read()
}

// A server ignores credentials of another form, and on loopback it then allows
// everything.
var apiKeyForm = regexp.MustCompile(`^tnr_\w+$`)

// newAPIKey returns a function that gives the current API key, or "".
func newAPIKey(given string) (func() string, error) {
	var last atomic.Value
	read := func() error {
		key := given
		if file, ok := strings.CutPrefix(given, "@"); ok {
			text, err := readText(file)
			if err != nil {
				return fmt.Errorf("reading the API key: %w", err)
			}
			key = unquoted(string(text))
		}
		if given != "" && !apiKeyForm.MatchString(key) {
			return errors.New("the API key is not one of Tenure's, which begin with tnr_")
		}
		last.Store(key)
		return nil
	}
	return func() string {
		_ = read() // while the file is being replaced, the last key serves
		return last.Load().(string)
	}, read()
}
