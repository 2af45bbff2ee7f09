package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
)

const maxProxyAnswer = 64 << 10

// A proxyRefusal is the status with which a forward proxy has refused a tunnel.
// Its text is left out, because an error page may repeat the credentials.
type proxyRefusal int

// needsProxyCredentials includes 401, which Tinyproxy answers to a wrong password.
func needsProxyCredentials(err error) bool {
	return errors.Is(err, proxyRefusal(407)) || errors.Is(err, proxyRefusal(401))
}

func (r proxyRefusal) Error() string {
	if needsProxyCredentials(r) {
		return fmt.Sprintf("the proxy requires valid credentials (status %d): set TENURE_PROXY to http://USER:PASSWORD@HOST:PORT", int(r))
	}
	return fmt.Sprintf("the proxy answered with status %d: check that it allows and reaches this address", int(r))
}

func isProxyRefusal(err error) bool { return errors.As(err, new(proxyRefusal)) }

// connect opens a TCP connection to a port of the server, or a tunnel through its proxy.
// The tunnels of [http.Transport] would allow only one of the two checks of a certificate.
func (s *server) connect(ctx context.Context, port string) (net.Conn, error) {
	proxy := s.host.proxy
	if proxy == nil {
		return plainDialer.DialContext(ctx, "tcp", net.JoinHostPort(s.ip, port))
	}
	conn, err := plainDialer.DialContext(ctx, "tcp", net.JoinHostPort(s.ip, proxy.Port))
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := requestTunnel(conn, net.JoinHostPort(s.host.Host, port), proxy.Authorization); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func requestTunnel(conn net.Conn, target, authorization string) error {
	req := &http.Request{Method: "CONNECT", URL: &url.URL{Host: target}, Header: http.Header{}}
	if authorization != "" {
		req.Header.Set("Proxy-Authorization", authorization)
	}
	if err := req.Write(conn); err != nil {
		return err
	}
	// The buffer takes no byte of the tunnel, since in TLS the client speaks first.
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxProxyAnswer)), req)
	if err != nil { // it may quote the answer
		return errors.New("the proxy gave no HTTP answer: check TENURE_PROXY")
	}
	if res.StatusCode/100 != 2 {
		return proxyRefusal(res.StatusCode)
	}
	return nil
}
