package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

// To this name, every server shows the certificate of the cluster's own authority.
const clusterName = "tenure.internal"

var errOtherAuthority = errors.New("it is not of the cluster that has issued the API key")

// trust decides which servers are those of the cluster.
type trust struct {
	ca              string      // a file, PEM text, or ""
	authorityWorked atomic.Bool // the last server was recognized by the authority in the API key

	mu     sync.Mutex
	pem    []byte      // the last CA that was valid
	config *tls.Config // with that CA, or with the system's authorities
}

func newTrust(ca string) (*trust, error) {
	t := &trust{ca: ca, config: &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(0)}}
	return t, t.readCA()
}

// dial opens a connection to a server that has passed the check for its address.
// The authority is that of the API key, or "".
func (t *trust) dial(ctx context.Context, s *server, port, authority string) (net.Conn, error) {
	handshake := func(byAuthority bool) (net.Conn, error) {
		config := authorityConfig(authority)
		if !byAuthority {
			config = t.hostConfig(s.host.Host)
		}
		ctx, cancel := context.WithTimeout(ctx, plainDialer.Timeout)
		defer cancel()
		plain, err := s.connect(ctx, port)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			plain.Close()
			return nil, err
		}
		t.authorityWorked.Store(byAuthority)
		return conn, nil
	}
	switch {
	case t.ca == "" && s.host.IsUnlisted:
		return handshake(true)
	case t.ca != "" || authority == "":
		return handshake(false)
	}
	first := t.authorityWorked.Load()
	conn, err := handshake(first)
	if err == nil || isUnreachable(err) || isProxyRefusal(err) || !first && !isUntrusted(err) {
		return conn, err
	}
	conn, second := handshake(!first)
	switch {
	case isUntrusted(err) && isUntrusted(second):
		return nil, untrusted(fmt.Errorf("%v, and %v", errors.Unwrap(err), errors.Unwrap(second)))
	case isUntrusted(second): // the first check may pass next time
		return nil, err
	}
	return conn, second
}

// hostConfig checks a host's name against the CA, or the system's authorities.
func (t *trust) hostConfig(host string) *tls.Config {
	t.mu.Lock()
	defer t.mu.Unlock()
	_ = t.readCA() // while the file is being replaced, the last CA serves
	config := t.config.Clone()
	config.ServerName = host
	return config
}

func (t *trust) readCA() (err error) {
	pem := []byte(t.ca)
	if t.ca != "" && !strings.Contains(t.ca, "-----BEGIN") {
		if pem, err = settings.ReadText(t.ca); err != nil {
			return fmt.Errorf("reading the CA: %w", err)
		}
	}
	if t.ca == "" || t.pem != nil && bytes.Equal(pem, t.pem) {
		return nil
	}
	if bytes.Count(pem, []byte("-----BEGIN")) != bytes.Count(pem, []byte("-----END")) {
		return errors.New("the CA is truncated: copy it again")
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(bytes.ReplaceAll(pem, []byte("\ufeff"), nil)) {
		return errors.New("the CA holds no PEM certificate: a server has it at /ca.crt")
	}
	t.pem, t.config = pem, &tls.Config{RootCAs: roots, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	return nil
}

// authorityConfig accepts the servers that an authority has certified, at any address.
func authorityConfig(authority string) *tls.Config {
	return &tls.Config{
		ServerName:         clusterName,
		InsecureSkipVerify: true, // the root is known only from the server's chain
		VerifyConnection:   func(state tls.ConnectionState) error { return verifyChain(state.PeerCertificates, authority) },
	}
}

// verifyChain ignores dates, as the servers do: the key of a certificate exists
// only in the memory of its server, whose clock may be wrong.
func verifyChain(chain []*x509.Certificate, authority string) error {
	leaf := chain[0]
	options := x509.VerifyOptions{DNSName: clusterName, CurrentTime: leaf.NotBefore, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, issuer := range chain[1:] {
		if hash := sha256.Sum256(issuer.RawSubjectPublicKeyInfo); hex.EncodeToString(hash[:16]) == authority {
			options.Roots.AddCert(issuer)
		} else {
			options.Intermediates.AddCert(issuer)
		}
	}
	if _, err := leaf.Verify(options); err != nil {
		return untrusted(errOtherAuthority)
	}
	return nil
}

func untrusted(reason error) error {
	return &tls.CertificateVerificationError{Err: reason}
}
