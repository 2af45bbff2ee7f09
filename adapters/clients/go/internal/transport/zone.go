package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
)

const defaultRoot = "/v1"

var zoneRoute = regexp.MustCompile(`^(locks|tickets|bookings|claims|events|history|sessions|limits|queues)\b`)

// A zone is where all requests go, except those with an absolute path.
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

func (r *Request) isAbsolute() bool { return r.IsRaw && strings.HasPrefix(r.Path, "/") }

// CheckRawPath refuses a malformed path, and warns of one that misses the client's zone.
func (t *Transport) CheckRawPath(ctx context.Context, path string) error {
	route := zoneRoute.FindString(strings.TrimPrefix(path, defaultRoot+"/"))
	isAbsolute := strings.HasPrefix(path, "/")
	if !isAbsolute && route == "" || strings.ContainsAny(path, " #") {
		return fmt.Errorf("tenure: the path %q must be escaped, and either be in the zone, like locks?prefix=a%%20b, or begin with a slash, like /v1/cluster", path)
	}
	if isAbsolute && route != "" && t.zone.root() != defaultRoot && t.zone.name != "default" && t.IsNewWarning(route) {
		const missed = "tenure: /v1/%[1]s is in the zone default, not in the client's zone %[2]q: begin the path with %[1]s, or with /v1/zones/default/%[1]s"
		t.options.Log.WarnContext(ctx, fmt.Sprintf(missed, route, t.zone.name))
	}
	return nil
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
