package httpapi_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

const (
	aSource = `{"kind":"sett","endpoints":["http://a.test"],"key":"secret","password":"secret","token":"secret"}`
	aStep   = `{"step":"drain","back":` + aSource + `}`
)

func (s *store) StandbyPhase() kv.StandbyPhase { return s.phase }

// standby is the node's, except for the requests that need a second cluster.
type standby struct {
	gate.Standby
	store *store
}

// Status returns a status with all fields.
func (s standby) Status(context.Context, Session, *request.Trace) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{
		Phase: kv.StandbyFollowing, Kind: kv.SourceSett, SourceID: "c2", Endpoints: []string{"http://a.test"},
		Copy: &kv.StandbyCopy{Reason: "a gap"}, Lag: time.Millisecond, Problem: "a problem",
		Comparison: &kv.StandbyComparison{Time: time.Unix(1, 0), Difference: "a key"},
	}, s.store.failLate
}

func (s standby) Follow(ctx context.Context, c Session, _ kv.StandbySource, w *request.Trace) (kv.StandbyStatus, error) {
	return s.Status(ctx, c, w)
}

func (s standby) Switch(ctx context.Context, c Session, _ kv.Switch, w *request.Trace) (kv.StandbyStatus, error) {
	return s.Status(ctx, c, w)
}

func (standby) HandleFence(context.Context, Session, role.Order, *request.Trace) (role.Receipt, error) {
	return role.Receipt{Revision: 1}, nil
}

func TestStandbyIsMarkedAndReadyButNotWritable(t *testing.T) {
	for phase, writable := range map[kv.StandbyPhase]int{"": 200, kv.StandbyFollowing: 503, kv.StandbyFenced: 503} {
		f := sharedFixture(t, locked)
		f.store.phase = phase
		for path, want := range map[string]int{
			"/readyz": 200, "/readyz?writable=0": 200, "/readyz?writable": writable, "/v1/kv/k": 401,
		} {
			w := f.do(t, http.MethodGet, path, "")
			if w.Code != want || w.Header().Get("Sett-Standby") != string(phase) {
				t.Errorf("%s in the phase %q: %d, %v", path, phase, w.Code, w.Header())
			}
		}
	}
}

func TestAuditOfStandbyHasNoSecrets(t *testing.T) {
	var out strings.Builder
	f := sharedFixture(t, func(c *Config) { c.Audit = slog.New(slog.NewJSONHandler(&out, nil)) })
	f.do(t, http.MethodPut, "/v1/standby", aSource)
	for _, bad := range []string{`{"token":"secret}`, `{"token":["secret"]}`, `{"token":"secret\x"}`, `{"token":secret}`} {
		out.WriteString(f.do(t, http.MethodPut, "/v1/standby", bad).Body.String())
	}
	f.store.failLate = kv.NotApplied(kv.CodeTimeout, "the step goes on")
	f.do(t, http.MethodPost, "/v1/standby/switch", aStep)
	for text, want := range map[string]bool{"secret": false, "http://a.test": true, `"step":"drain"`: true} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%s: want %t in\n%s", text, want, &out)
		}
	}
}
