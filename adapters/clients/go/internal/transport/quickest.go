package transport

import (
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// earlyMeasurePause precedes the first measurement, and the one that confirms a quicker server.
	earlyMeasurePause = 10 * time.Second
	measurePause      = 5 * time.Minute
	// The best check counts: the first one may have to connect, and any may be delayed.
	checksPerServer = 3
	// A quicker server saves this time and a fifth, so that clients stay spread over a site's servers.
	minGain = 2 * time.Millisecond
)

// quickest moves new requests to a configured server that was clearly quicker twice in a row.
type quickest struct {
	mu      sync.Mutex
	due     time.Duration // of the next measurement, or 0 before the first answer
	winners []*server     // of the last measurement
	// The preferred server was chosen here, and has not failed since. The answers
	// to claims that still wait at another server must not undo that.
	hasChosen bool
}

// A timing is the result of a server's checks. Without a group, it has failed them.
type timing struct {
	group     string
	roundTrip time.Duration
}

// beats requires the same group, because another cluster would grant the same locks again.
func (a timing) beats(b timing) bool {
	return a.group != "" && a.group == b.group && b.roundTrip-a.roundTrip >= max(minGain, b.roundTrip/5)
}

// noteConfiguredServed begins the measurements, so an idle client makes none.
func (t *Transport) noteConfiguredServed(s *server) {
	q := &t.quickest
	q.mu.Lock()
	defer q.mu.Unlock()
	s.isUnproven.Store(false)
	if !q.hasChosen {
		t.preferred.Store(s)
	}
	if now := t.Now(); q.due == 0 {
		q.due = now + earlyMeasurePause
	} else if now >= q.due {
		q.due = now + measurePause
		go t.measure()
	}
}

// leave prefers the next configured server, if this one is preferred.
func (t *Transport) leave(s *server) {
	q := &t.quickest
	q.mu.Lock()
	defer q.mu.Unlock()
	if all := t.configured(); all[0] == s {
		t.preferred.Store(all[1%len(all)])
		if q.hasChosen {
			q.due = t.Now() + earlyMeasurePause
		}
		q.hasChosen, q.winners = false, nil
	}
}

func (t *Transport) measure() {
	for _, h := range t.hosts {
		if h.servers()[0].ip == "" {
			_ = h.awaitLookup(t.life, checkTimeout) // without an IP address, it fails its checks
		}
	}
	servers := t.configured()
	if len(servers) == 1 {
		return
	}
	timings := make([]timing, len(servers))
	var checks sync.WaitGroup
	for at, s := range servers {
		checks.Add(1)
		go func() { defer checks.Done(); timings[at] = t.timeChecks(s) }()
	}
	checks.Wait()
	t.compare(servers, timings)
}

// timeChecks uses a connection of its own, because a renewal may need the idle one.
func (t *Transport) timeChecks(measured *server) timing {
	s := &server{host: measured.host, ip: measured.ip}
	s.httpPort.Store(measured.httpPort.Load())
	defer s.close()
	best := timing{roundTrip: Forever}
	for n := 0; n < checksPerServer && s.ip != ""; n++ {
		began := time.Now()
		res, err := s.roundTripWithin(t.life, checkTimeout, exchange{method: "GET", path: "/readyz"})
		if err != nil || res.status != http.StatusOK {
			return timing{}
		}
		best = timing{res.header.Get("Tenure-Group"), min(best.roundTrip, time.Since(began))}
	}
	return best
}

// compare takes a measurement, at whose beginning the first server was preferred.
func (t *Transport) compare(servers []*server, timings []timing) {
	q := &t.quickest
	q.mu.Lock()
	defer q.mu.Unlock()
	var winners []*server
	best := 0
	for at, s := range servers {
		if timings[at].beats(timings[0]) && !s.isUnproven.Load() { // a quorum-only server passes checks too
			winners = append(winners, s)
			if slices.Contains(q.winners, s) && timings[at].roundTrip < timings[best].roundTrip {
				best = at
			}
		}
	}
	if q.winners = winners; best != 0 {
		t.preferred.Store(servers[best])
		servers[best].isUnproven.Store(true)
		q.hasChosen, q.winners = true, nil
	} else if winners != nil {
		q.due = t.Now() + earlyMeasurePause
	}
}
