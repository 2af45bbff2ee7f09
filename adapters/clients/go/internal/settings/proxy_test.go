package settings

import (
	"encoding/base64"
	"strings"
	"testing"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func machineWithoutProxy(t *testing.T) *machine {
	for _, name := range strings.Fields("TENURE_PROXY https_proxy HTTPS_PROXY no_proxy NO_PROXY") {
		t.Setenv(name, "")
	}
	return newMachine(t)
}

func TestFormsOfAProxy(t *testing.T) {
	m := machineWithoutProxy(t)
	for text, want := range map[string]string{
		" 'HTTP://gate/' ":             "gate:80 ",
		"a:#?%@gate:1":                 "gate:1 a:#?%",
		"gate_1:3128":                  "gate_1:3128 ",
		"ann@[::1]:8":                  "[::1]:8 ann:",
		"http://a%5Cn:+@:%2F%ffé@gate": "gate:80 a\\n:+@:/\xffé",
	} {
		p := Must(Load(Arguments{Proxy: text})).Proxy
		credentials := Must(base64.StdEncoding.DecodeString(strings.TrimPrefix(p.Authorization, "Basic ")))
		Equal(t, p.String()+" "+string(credentials), want)
	}
	for _, text := range strings.Fields("true gate:0 gate:70000 https://a:secret1@gate http://a:1/secret1@gate http://a:secret1") {
		m.fails(Arguments{Proxy: text}, "TENURE_PROXY", "http://")
		t.Setenv("HTTPS_PROXY", text)
		m.fails(Arguments{Proxy: "env"}, "HTTPS_PROXY")
	}
}

func TestTheFirstSourceNamesTheProxy(t *testing.T) {
	m := machineWithoutProxy(t)
	Equal(t, Must(Load(Arguments{Proxy: "env"})).Proxy, nil)
	t.Setenv("HTTPS_PROXY", "upper:1")
	t.Setenv("https_proxy", "lower:1")
	s := Must(Load(Arguments{}))
	Equal(t, s.Proxy == nil && s.IgnoresHTTPSProxy, true)
	m.write(machineFile, `proxy = "file:1"`)
	Equal(t, Must(Load(Arguments{})).Proxy.Host, "file")
	t.Setenv("TENURE_PROXY", "Env")
	Equal(t, Must(Load(Arguments{})).Proxy.Host, "lower")
	s = Must(Load(Arguments{Proxy: "NONE"}))
	Equal(t, s.Proxy == nil && !s.IgnoresHTTPSProxy, true)
}

func TestWhichAddressesPassTheProxy(t *testing.T) {
	machineWithoutProxy(t)
	t.Setenv("HTTPS_PROXY", "gate:1")
	t.Setenv("NO_PROXY", "A.test, .b.test,*.c.test,,d.test:443,10.0.0.0/9,192.0.2.1,fd00::/8,2001:db8::1,[2001:db8::2]:443,2.2")
	passes := func(proxy, address string) bool {
		return Must(parseProxy(proxy)).Serves(Must(parseAddress(address, true)))
	}
	for _, address := range strings.Fields("a.test x.a.TEST. b.test c.test d.test:443 10.127.0.1 192.0.2.1 [fd12::1] [2001:db8:0::1] [2001:db8::2]:443 localhost [::1]") {
		if passes("env", address) || !passes("gate:1", address) {
			t.Errorf("%s must pass only an explicit proxy", address)
		}
	}
	for _, address := range strings.Fields("xa.test d.test 10.128.0.1 192.0.2.2 [2001:db8::2]") {
		if !passes("env", address) {
			t.Errorf("%s must pass the proxy", address)
		}
	}
	t.Setenv("no_proxy", "*")
	Equal(t, passes("env", "xa.test") || passes("env", "192.0.2.2") || passes("gate:1", "http://xa.test"), false)
}

func TestPort443IsTriedAsGiven(t *testing.T) {
	a := Must(parseAddress("locks.example:443", true))
	Equal(t, [2]int{a.Port, a.Fallback}, [2]int{443, 442})
}
