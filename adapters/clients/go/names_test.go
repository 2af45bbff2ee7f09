package tenure_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

// throughProxy returns a client of a proxy, which may decode and clean paths as nginx does
// below a prefix. It may also refuse names in the query, as a server of version 0.3 does.
func throughProxy(t *testing.T, cleansPaths, isOlder bool) *tenure.Client {
	upstream := httputil.NewSingleHostReverseProxy(Must(url.Parse(server.URL)))
	upstream.Transport = &http.Transport{}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cleansPaths {
			r.URL.Path, r.URL.RawPath = path.Clean(r.URL.Path), ""
		}
		if isOlder && r.URL.Query().Has("name") {
			RefuseField("name")(w, r)
		} else {
			upstream.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	return newClient(t, tenure.Config{URLs: []string{proxy.URL}})
}

func TestEachNameIsOneLock(t *testing.T) {
	for _, client := range []*tenure.Client{throughProxy(t, true, false), throughProxy(t, false, true)} {
		for _, name := range []string{"s3://bucket/key", "x/../y", ".", "..", "-", "x/-/y", "job:done", "x+y z&name=%2F#"} {
			lock := Must(client.Lock(ctx, name, tenure.Wait(time.Minute)))
			Expect(t, tenure.Renew(lock, 2*time.Second), nil)
			Equal(t, Must(c.Verify(ctx, name, lock.Fence())), true)
			Equal(t, Must(client.Verify(ctx, name, lock.Fence())), true)
			_, err := client.LockAll(ctx, []string{name, t.Name()}, tenure.Wait(0))
			Expect(t, err, tenure.ErrNotAcquired)
			for state, err := range client.Watch(ctx, name) {
				if Expect(t, err, nil); !state.Locked() {
					break
				}
				Expect(t, lock.Release(ctx), nil)
			}
		}
		id := Must(client.Push(ctx, "proxied", nil))
		item := Must(client.Take(ctx, "proxied"))
		Equal(t, item.ID, id)
		Expect(t, item.Done(ctx), nil)
		Expect(t, client.SetLimit(ctx, "proxied", "proxy", 1), nil)
		Expect(t, client.SetLimit(ctx, "proxied/own", `proxy="own"`, 2), nil)
		Expect(t, c.RemoveLimit(ctx, "proxied/own"), nil)
		Expect(t, client.RemoveLimit(ctx, "proxied"), nil)
	}
}

func TestALockWhoseNameWasChangedForAnOlderServerIsWithdrawn(t *testing.T) {
	client := throughProxy(t, true, true)
	_, err := client.Lock(ctx, "changed//name")
	Mentions(t, err, `"changed//name"`, `"changed/name"`, "proxy")
	Expect(t, client.Close(), nil)
	Equal(t, Must(c.Inspect(ctx, "changed/name")).Locked(), false)
}

func TestADevelopmentServerNeedNotHaveTheZoneOfAFile(t *testing.T) {
	file, lines := filepath.Join(t.TempDir(), "client.toml"), make(LogLines, 10)
	Expect(t, os.WriteFile(file, []byte(`zone = "prod"`), 0o600), nil)
	for _, name := range []string{"TENURE_API_KEY", "TENURE_CA", "TENURE_ZONE"} {
		t.Setenv(name, "")
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("TENURE_CLIENT_FILE", file)
	client := Must(tenure.New(tenure.Config{URLs: []string{server.URL}, Logger: lines.Logger()}))
	defer client.Close()
	lock := Must(client.Lock(ctx, t.Name()))
	Equal(t, Must(c.Verify(ctx, t.Name(), lock.Fence())), true)
	Expect(t, lock.Release(ctx), nil)
	Mentions(t, <-lines, "zone prod", file)
	Equal(t, len(lines), 0)
}
