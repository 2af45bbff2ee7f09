package transport

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

type certificate struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// issue returns a certificate for a name. Without an issuer it is self-signed.
func issue(name string, isCA bool, issuer *certificate) *certificate {
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Unix(0, 0), NotAfter: time.Now().Add(time.Hour), IsCA: isCA, BasicConstraintsValid: true,
	}
	if ip := net.ParseIP(name); ip != nil {
		template.IPAddresses = []net.IP{ip}
	}
	if issuer == nil {
		issuer = &certificate{template, key}
	}
	der := Must(x509.CreateCertificate(rand.Reader, template, issuer.Certificate, key.Public(), issuer.key))
	return &certificate{Must(x509.ParseCertificate(der)), key}
}

func (c *certificate) apiKey() string {
	hash := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return "tnr_715c1a55_" + hex.EncodeToString(hash[:16])
}

func (c *certificate) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}

// A secure server shows one chain.
type secure struct {
	*httptest.Server
	handshakes, requests atomic.Int64
}

func newSecure(t *testing.T, chain ...*certificate) *secure {
	s, shown := &secure{}, tls.Certificate{PrivateKey: chain[0].key}
	for _, c := range chain {
		shown.Certificate = append(shown.Certificate, c.Raw)
	}
	s.Server = httptest.NewUnstartedServer(counting(&s.requests, hinting("", "Home", served)))
	s.EnableHTTP2, s.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{shown}, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		s.handshakes.Add(1)
		return nil, nil
	}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// client has an hour of patience, which an untrusted server must not use.
func (s *secure) client(t *testing.T, apiKey, ca string) *client {
	return newClient(t, settings.Arguments{URLs: []string{s.URL}, APIKey: apiKey, CA: ca}, Options{Patience: time.Hour})
}

// trustAsSystem makes an authority the only one of the system.
func (c *client) trustAsSystem(authority *certificate) *client {
	c.trust.config.RootCAs = x509.NewCertPool()
	c.trust.config.RootCAs.AddCert(authority.Certificate)
	return c
}

func writeFile(t *testing.T, path, text string) {
	Expect(t, os.WriteFile(path, []byte(text), 0o600), nil)
}

func TestTheAPIKeyNamesTheAuthority(t *testing.T) {
	authority := issue("old", true, nil)
	s := newSecure(t, issue(clusterName, false, authority), authority)
	client := s.client(t, authority.apiKey(), "")
	Expect(t, client.push(), nil)
	s.CloseClientConnections()
	Expect(t, client.push(), nil)
	Equal(t, s.handshakes.Load(), 3) // only the first has tried the system's authorities

	next := issue("new", true, authority)
	rotating := newSecure(t, issue(clusterName, false, next), next, authority)
	for _, named := range []*certificate{authority, next} {
		Expect(t, rotating.client(t, named.apiKey(), "").push(), nil)
	}
}

func TestNoOtherServerGetsTheAPIKey(t *testing.T) {
	authority, other := issue("authority", true, nil), issue("authority", true, nil)
	user := issue("user", false, authority)
	for _, chain := range [][]*certificate{
		{issue(clusterName, false, other), other},
		{issue(clusterName, false, other), other, authority},
		{issue(clusterName, false, user), user, authority},
		{user, authority},
		{issue(clusterName, false, nil)},
	} {
		s := newSecure(t, chain...)
		err := s.client(t, authority.apiKey(), "").push()
		Expect(t, err, ErrUnavailable)
		Mentions(t, err, "trusted certificate", "the cluster that has issued the API key")
		Equal(t, s.requests.Load(), 0)
	}
}

func TestWithACAOnlyThatCounts(t *testing.T) {
	authority, other := issue("authority", true, nil), issue("other", true, nil)
	s := newSecure(t, issue(clusterName, false, authority), authority)
	Mentions(t, s.client(t, authority.apiKey(), authority.pem()).push(), "names the host")

	s = newSecure(t, issue("127.0.0.1", false, authority), authority)
	Mentions(t, s.client(t, "", "").push(), "TENURE_CA")
	file := filepath.Join(t.TempDir(), "ca")
	writeFile(t, file, other.pem())
	client := s.client(t, authority.apiKey(), file)
	Expect(t, client.push(), ErrUnavailable)
	for _, text := range []string{"\ufeff" + authority.pem(), ""} { // the last CA serves while the file is empty
		writeFile(t, file, text)
		s.CloseClientConnections()
		Expect(t, client.push(), nil)
	}
}

func TestMistakesInACAAreNamed(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for want, text := range map[string]string{"save it as UTF-8": "\xff\xfe-\x00", "truncated": "-----BEGIN CERTIFICATE-----\nMII", "no PEM": ""} {
		writeFile(t, filepath.Join(home, "ca"), text)
		_, err := newTrust("~/ca")
		Mentions(t, err, want)
	}
	_, err := newTrust("~/missing")
	Expect(t, err, os.ErrNotExist)
}

func TestAReplacedKeyChangesTheAuthority(t *testing.T) {
	authority := issue("authority", true, nil)
	s, file := newSecure(t, issue(clusterName, false, authority), authority), filepath.Join(t.TempDir(), "key")
	writeFile(t, file, authority.apiKey())
	client := s.client(t, "@"+file, "")
	Expect(t, client.push(), nil)
	writeFile(t, file, issue("other", true, nil).apiKey())
	Expect(t, client.do(ctx, &Request{Method: "GET", Path: "/v1/me", triesOnce: true}), ErrUnavailable)
	Equal(t, s.requests.Load(), 1)
}

func TestAnotherClusterAtAFormerAddressFailsNoRequest(t *testing.T) {
	t.Parallel()
	authority, other := issue("authority", true, nil), issue("other", true, nil)
	first := newSecure(t, issue(clusterName, false, other), other)
	member := newSecure(t, issue(clusterName, false, authority), authority)
	client := first.client(t, authority.apiKey(), "")
	client.noteServed(client.configured()[0]) // when it was one of the cluster
	addresses, _ := parseHint("Home", []string{member.Listener.Addr().String()}, maxMembers, client.hosts[0].Address)
	client.members.learn("Home", addresses)
	Expect(t, client.push(), nil)
	Equal(t, first.requests.Load(), 0)
}

func TestAKeyFromAFileGoesToAnUnlistedAddressOnlyAfterAProof(t *testing.T) {
	authority, public := issue("authority", true, nil), issue("public", true, nil)
	unlisted := func(url string) *client {
		s := Must(settings.Load(settings.Arguments{URLs: []string{url}, APIKey: authority.apiKey(), IgnoreEnv: true}))
		s.Addresses[0].IsUnlisted = true
		return clientWith(t, s, Options{}).trustAsSystem(public)
	}
	proxy := newSecure(t, issue("127.0.0.1", false, public))
	Expect(t, proxy.client(t, authority.apiKey(), "").trustAsSystem(public).push(), nil)
	Expect(t, unlisted(proxy.URL).push(), ErrUnavailable)
	Expect(t, unlisted(newSecure(t, issue(clusterName, false, authority), authority).URL).push(), nil)

	plain := NewMock(t, Refuse(401, "unauthenticated"))
	Mentions(t, unlisted(plain.URL).push(), "only with TLS")
	Equal(t, (<-plain.Requests).Header.Get("Authorization"), "")
	members, _ := parseHint("Home", strings.Fields("a:1"), maxMembers, settings.Address{Scheme: "https", IsUnlisted: true})
	Equal(t, members[0].IsUnlisted, true)
}
