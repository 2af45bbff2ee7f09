package transport

import (
	"fmt"
	"net/http"
	"testing"

	. "tenure.invalid/tenure.git/adapters/clients/go/internal/mock"
	"tenure.invalid/tenure.git/adapters/clients/go/internal/settings"
)

func TestOnlyADevelopmentServerMakesAClientLeaveTheZoneOfAFile(t *testing.T) {
	for _, test := range []struct {
		file          string
		isDev, leaves bool
	}{{"client.toml", true, true}, {"client.toml", false, false}, {"", true, false}} {
		lines := make(LogLines, 10)
		m := NewMock(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Tenure-Members", fmt.Sprintf(`{"version":"1","dev":%v}`, test.isDev))
			Refuse(404, "unknown-zone")(w, r)
		}, served)
		s := Must(settings.Load(settings.Arguments{URLs: []string{m.URL}, Zone: "prod", IgnoreEnv: true}))
		s.DoubtfulZoneFile = test.file
		err := clientWith(t, s, Options{Log: lines.Logger()}).push()
		Equal(t, (<-m.Requests).URL.Path, "/v1/zones/prod/queues/-/items")
		if Equal(t, hasCode(err, "unknown-zone"), !test.leaves); test.leaves {
			Equal(t, (<-m.Requests).URL.Path, "/v1/queues/-/items")
			Mentions(t, <-lines, "zone prod", test.file, "TENURE_ZONE")
		}
	}
}
