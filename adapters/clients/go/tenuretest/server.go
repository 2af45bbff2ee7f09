// Package tenuretest starts temporary Tenure servers for tests.
//
// It runs the program that the environment variable TENURE names, or else
// `tenure` from the PATH. A server listens on free loopback ports.
package tenuretest

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

const (
	startTimeout = time.Minute
	// Another process can take a free port before the server does.
	maxStarts = 5
)

// A Server is a development server with its own data.
type Server struct {
	URL string // such as http://127.0.0.1:41230

	dir        string
	process    *os.Process
	exited     chan struct{}
	unregister func()
}

// Isolate keeps this process and its later children away from real clusters.
// A client of a running [Server] then ignores other variables and files. Every
// other client without Config.IgnoreIsolation fails with the code "forbidden".
// Without Isolate, a client of your login or variables only logs a warning.
func Isolate() { settings.Isolate() }

// NewClient starts a server, and returns a client of it. Both end with the test.
func NewClient(t testing.TB) *tenure.Client {
	t.Helper()
	s, err := Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s.Client(t)
}

// Start starts a server, which several tests can share. The caller must close it.
func Start() (s *Server, err error) {
	program, err := exec.LookPath(cmp.Or(os.Getenv("TENURE"), "tenure"))
	if err != nil {
		return nil, fmt.Errorf("tenuretest: set TENURE to the program, or put it on the PATH: %w", err)
	}
	for range maxStarts {
		if s, err = start(program); err == nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("tenuretest: starting %s: %w", program, err)
}

// Config returns the configuration for a client of this server.
func (s *Server) Config() tenure.Config {
	return tenure.Config{URLs: []string{s.URL}, IgnoreEnv: true}
}

// Client returns a new client of this server, which is closed after the test.
func (s *Server) Client(t testing.TB) *tenure.Client {
	t.Helper()
	c, err := tenure.New(s.Config())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// Close kills the server, and removes its data.
func (s *Server) Close() {
	s.unregister()
	s.process.Kill()
	<-s.exited
	os.RemoveAll(s.dir)
}

func start(program string) (*Server, error) {
	port, err := freePorts()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "tenuretest")
	if err != nil {
		return nil, err
	}
	address := "127.0.0.1:" + strconv.Itoa(port)
	s := &Server{URL: "http://" + address, dir: dir, exited: make(chan struct{}), unregister: func() {}}
	cmd := exec.Command(program, "serve", "--dev", "--port", strconv.Itoa(port), "--data", dir)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TENURE_") })
	var log bytes.Buffer
	stdout, writer := io.Pipe()
	cmd.Stdout, cmd.Stderr = writer, &log
	if err := s.run(cmd, writer); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	defer time.AfterFunc(startTimeout, func() { s.process.Kill() }).Stop()
	// The server prints its address when it listens.
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if strings.Contains(lines.Text(), address) {
			go io.Copy(io.Discard, stdout)
			s.unregister = settings.AddTestServer(s.URL)
			return s, nil
		}
	}
	stdout.Close()
	s.Close()
	return nil, fmt.Errorf("it ended (%v): %s", cmd.ProcessState, bytes.TrimSpace(log.Bytes()))
}

// run starts the process, and closes stdout when it has ended.
func (s *Server) run(cmd *exec.Cmd, stdout io.Closer) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the process may be tied to this thread
		defer runtime.UnlockOSThread()
		defer close(s.exited)
		defer stdout.Close()
		endWithParent(cmd)
		err := cmd.Start()
		s.process = cmd.Process
		started <- err
		if err == nil {
			_ = cmd.Wait() // it is killed in the end
		}
	}()
	return <-started
}

// freePorts returns the first of three free ports in a row.
func freePorts() (int, error) {
	const highest = 65000 // that a server accepts
	for range 100 {
		first, err := probePort(0)
		if err != nil {
			return 0, err
		}
		_, second := probePort(first + 1)
		_, third := probePort(first + 2)
		if first <= highest && second == nil && third == nil {
			return first, nil
		}
	}
	return 0, errors.New("no three ports in a row are free")
}

func probePort(port int) (int, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port, nil
}
