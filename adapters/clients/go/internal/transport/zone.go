package transport

import (
	"context"
	"log/slog"
	"net/url"
	"sync/atomic"
)

const defaultRoot = "/v1"

// A zone is where all requests except the raw ones go.
type zone struct {
	name string // or "" for the default
	// The file that names it, if that need not be about the servers in use.
	doubtfulFile string
	isMissing    atomic.Bool // at a development server
}

// root returns the path of the zone.
func (z *zone) root() string {
	if z.name == "" || z.isMissing.Load() {
		return defaultRoot
	}
	return defaultRoot + "/zones/" + url.QueryEscape(z.name)
}

// leaveMissingZone moves the client to the default zone, if its own is only that of
// a file about other servers, and is unknown to a development server.
func (c *call) leaveMissingZone(ctx context.Context, err error) bool {
	z := &c.t.zone
	if !hasCode(err, "unknown-zone") || z.doubtfulFile == "" || !c.t.memberList.Load().Dev {
		return false
	}
	if !z.isMissing.Swap(true) {
		c.log(ctx, slog.LevelWarn, "tenure: the development server lacks the zone "+z.name+" of "+z.doubtfulFile+
			", so this client uses the zone default: set TENURE_ZONE to choose the zone")
	}
	return true
}
