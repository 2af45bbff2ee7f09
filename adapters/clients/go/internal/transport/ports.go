package transport

import (
	"context"
	"strconv"
	"time"
)

const headStart = 250 * time.Millisecond

// isOnlyFallbackOpen lets the two ports race, since a firewall may drop the packets
// of either. The fallback starts if the named port fails or is late.
func (s *server) isOnlyFallbackOpen(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	accepts := func(port int) bool {
		conn, err := s.connect(ctx, strconv.Itoa(port))
		if err == nil {
			conn.Close()
		}
		return err == nil
	}
	lead, endLead := context.WithCancel(ctx)
	defer endLead()
	go func() {
		defer cancel()
		if began := time.Now(); !accepts(s.host.Port) {
			endLead()
			Sleep(ctx, time.Since(began)+headStart) // an open port takes about as long as a refusal
		}
	}()
	Sleep(lead, headStart)
	return ctx.Err() == nil && accepts(s.host.Fallback)
}
