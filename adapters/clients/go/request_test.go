package tenure_test

import (
	"fmt"
	"testing"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
)

func TestARelativePathIsInTheZoneOfTheClient(t *testing.T) {
	Expect(t, c.Request(ctx, "PUT", "/v1/zones/relative", nil, nil), nil)
	client := newClient(t, tenure.Config{Zone: "relative"})
	Expect(t, client.Request(ctx, "POST", "locks/-?name="+t.Name(), nil, nil), nil)
	Equal(t, Must(client.Inspect(ctx, t.Name())).Locked(), true)
	Equal(t, Must(c.Inspect(ctx, t.Name())).Locked(), false)
	Mentions(t, fmt.Sprint(client.Request(ctx, "GET", "cluster", nil, nil)), "/v1/cluster")
}

func TestOnlyAPathThatMissesTheZoneGetsAWarning(t *testing.T) {
	for _, zone := range []string{"", "default", "prod"} {
		m, lines := NewMock(t, OK("{}")), make(LogLines, 10)
		client := newClient(t, tenure.Config{URLs: []string{m.URL}, Zone: zone, Logger: lines.Logger()})
		for _, path := range []string{"/v1/cluster", "/v1/zones/default/limits", "/v1/locks:write", "/v1/locks/a"} {
			Expect(t, client.Request(ctx, "POST", path, nil, nil), nil)
			Equal(t, (<-m.Requests).URL.Path, path)
		}
		Expect(t, client.Request(ctx, "GET", "queues", nil, nil), nil)
		if Equal(t, len(lines) > 0, zone == "prod"); len(lines) > 0 {
			Mentions(t, <-lines, "/v1/locks is in the zone default", "prod")
		}
		Equal(t, len(lines), 0)
	}
}
