package transport

import "time"

// noteInterruption checks a server whose attempt the program has ended early. If it
// is silent, and all calls end before their timeout, no attempt would ever fail.
func (t *Transport) noteInterruption(s *server) {
	if s.ip == "" { // the name server is silent
		t.noteFailure(s)
	} else if t.Now() >= time.Duration(s.answered.Load())+FirstTimeout && !t.IsShut() && !s.isChecking.Swap(true) {
		go t.check(s)
	}
}

// check lets later requests begin at another server, unless this one is ready.
func (t *Transport) check(s *server) {
	defer s.isChecking.Store(false)
	timeout := min(max(FirstTimeout, 2*t.Latency()), maxTimeout)
	res, err := s.roundTripWithin(t.life, timeout, exchange{method: "GET", path: "/readyz", withKey: true})
	if (err != nil || res.status >= 500) && !t.IsShut() {
		s.suspect()
		t.noteFailure(s)
	}
}
