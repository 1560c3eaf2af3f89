package httpapi_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	aSource = `{"kind":"sett","endpoints":["http://a.test"],"key":"secret","password":"secret","token":"secret"}`
	aStep   = `{"step":"drain","back":` + aSource + `}`
)

func (s *store) StandbyPhase() kv.StandbyPhase { return s.phase }

// Standby returns a status with all fields.
func (s *store) Standby(context.Context, *kv.Trace) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{
		Phase: kv.StandbyFollowing, Kind: kv.SourceSett, SourceID: "c2", Endpoints: []string{"http://a.test"},
		Copy: &kv.StandbyCopy{Reason: "a gap"}, Lag: time.Millisecond, Problem: "a problem",
		Comparison: &kv.StandbyComparison{Time: time.Unix(1, 0), Difference: "a key"},
	}, s.fail
}

func (s *store) Follow(ctx context.Context, _ kv.StandbySource, w *kv.Trace) (kv.StandbyStatus, error) {
	return s.Standby(ctx, w)
}

func (s *store) Switch(ctx context.Context, _ kv.Switch, w *kv.Trace) (kv.StandbyStatus, error) {
	return s.Standby(ctx, w)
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
	f.store.fail = kv.NotApplied(kv.CodeTimeout, "the step goes on")
	f.do(t, http.MethodPost, "/v1/standby/switch", aStep)
	for text, want := range map[string]bool{"secret": false, "http://a.test": true, `"step":"drain"`: true} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%s: want %t in\n%s", text, want, &out)
		}
	}
}

func TestOnlyAStandbyServesARequestForAnotherCluster(t *testing.T) {
	f := sharedFixture(t)
	for _, c := range []struct {
		only  string
		phase kv.StandbyPhase
		want  int
	}{{f.store.ClusterID(), "", 404}, {"other", "", 503}, {"other", kv.StandbyFollowing, 404}} {
		f.store.phase = c.phase
		if w := f.do(t, http.MethodGet, "/v1/kv/absent", "", "Sett-Only-Cluster: "+c.only); w.Code != c.want {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

func TestRejectedTokenLearnsOnlyThatTheClusterIsAnother(t *testing.T) {
	f := sharedFixture(t, locked)
	for only, want := range map[string]string{f.store.ClusterID(): "", "other": "true"} {
		w := f.do(t, http.MethodGet, "/v1/kv/k", "", "Sett-Only-Cluster: "+only)
		if h := w.Header(); w.Code != 401 || h.Get("Sett-Other-Cluster") != want || h.Get("Sett-Cluster") != "" {
			t.Errorf("%s: %d, %v", only, w.Code, h)
		}
	}
}
