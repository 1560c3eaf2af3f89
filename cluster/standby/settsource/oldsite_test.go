package settsource_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

func (s *site) awaitProblem(text string) {
	s.t.Helper()
	await(s.t, func() error {
		if got := must(s.Standby(s.t.Context()))(s.t).Problem; !strings.Contains(got, text) || text == "" && got != "" {
			return fmt.Errorf("the problem is %q, want %q", got, text)
		}
		return nil
	})
}

func (s *site) wantProbe(name string, want int) {
	s.t.Helper()
	res := must(http.Get(s.url + "/readyz?" + name))(s.t)
	defer res.Body.Close()
	if res.StatusCode != want {
		s.t.Errorf("the probe %s gives %d, want %d", name, res.StatusCode, want)
	}
}

// goHome makes the old site s follow the other one, and switches back.
func (s *site) goHome(other *site) {
	s.t.Helper()
	src := *way(other.url)
	own := s.node.Replica().Own() // a fenced site distrusts the tokens that the other one has copied
	_, err := s.node.Standby().Follow(s.t.Context(), own, src, &request.Trace{})
	wantErr(s.t, "following without --discard", err, kv.ErrConflict)
	src.Discard = true
	must(s.node.Standby().Follow(s.t.Context(), own, src, &request.Trace{}))(s.t)
	s.awaitEqual(other)
	other.awaitProblem("")
	await(s.t, func() error { return s.step(kv.SwitchCheck) })
	s.steps(kv.SwitchDrain, kv.SwitchPromote)
	s.put("k", "home")
	other.awaitEqual(s)
	if len(other.record().Watches) > 0 {
		s.t.Error("a watch and its credentials are left")
	}
}

func TestStandbyOutlivesTheGivenEndpoint(t *testing.T) {
	a, b := startTwo(t)
	a.close()
	a.put("k", "v")
	given := a.front(nil, nil)
	b.follow(a, given.URL)
	given.Config.Close()
	a.put("k", "later")
	b.awaitEqual(a)
	wantErr(t, "force beside a live member", b.step(kv.SwitchForce), kv.ErrConflict)
}

func TestTokenGoesOnlyToVerifiedMembers(t *testing.T) {
	t.Parallel()
	var members atomic.Value
	serve := func(begin func(http.Handler) *httptest.Server, name string, trusted bool) *httptest.Server {
		s := begin(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !trusted && r.Header.Get("Authorization") != "" {
				t.Errorf("%s got the token", r.Host)
			}
			w.Header().Set("Sett-Node", name)
			w.Header().Set("Sett-Cluster", "c")
			if r.URL.Path == "/v1/cluster" {
				fmt.Fprintf(w, `{"members":[%s]}`, members.Load())
			} else {
				fmt.Fprint(w, "{}")
			}
		}))
		t.Cleanup(s.Close)
		return s
	}
	given, good := serve(httptest.NewTLSServer, "n", true), serve(httptest.NewTLSServer, "n", true).URL
	plain, other := serve(httptest.NewServer, "n", false).URL, serve(httptest.NewTLSServer, "x", false).URL
	misnamed := strings.Replace(serve(httptest.NewTLSServer, "n", false).URL, "127.0.0.1", "localhost", 1)
	var list []string
	for _, address := range []string{good[len("https://"):], plain, plain[len("http://"):], other, misnamed} {
		list = append(list, fmt.Sprintf(`{"id":"n","http_addr":%q}`, address))
	}
	members.Store(strings.Join(list, ","))
	src := way(given.URL)
	src.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: given.Certificate().Raw}))
	s := must(settsource.Open(*src, "c"))(t)
	defer s.Close()
	await(t, func() error {
		got, err := s.Members(t.Context(), []string{"https://removed.test"})
		if !slices.Equal(got, []string{good, misnamed}) {
			return fmt.Errorf("the members are %v: %v", got, err)
		}
		return nil
	})
	src.Endpoints = []string{misnamed}
	if !must(settsource.Open(*src, ""))(t).Look(t.Context()).Alive {
		t.Error("a member with a certificate for another name counts as lost")
	}
}

func TestReturningSiteIsFencedAndGoesHome(t *testing.T) {
	for name, before := range map[string][]kv.SwitchStep{"following": nil, "drained": {kv.SwitchCheck, kv.SwitchDrain}} {
		t.Run(name, func(t *testing.T) {
			a, b := startTwo(t)
			var down atomic.Bool
			a.close()
			common := a.put("k", "v")
			b.wantProbe("writable", http.StatusOK)
			b.wantProbe("active", http.StatusServiceUnavailable)
			b.follow(a, a.breakable(&down))
			b.steps(before...)
			down.Store(true)
			b.steps(kv.SwitchForce)
			b.put("k", "forced")
			down.Store(false)
			b.awaitProblem("has returned and is fenced")
			a.awaitProblem("its standby was forced")
			a.rejectsWrites()
			a.wantProbe("active", http.StatusServiceUnavailable)
			b.wantProbe("active", http.StatusOK)
			if fork := must(b.Standby(t.Context()))(t).Fork; fork.Common != common || fork.Resumed == common {
				t.Errorf("the fork is %+v, want it after %d", fork, common)
			}
			wrongWay := *way(a.url)
			wrongWay.Discard = true
			wantErr(t, "following the fenced site", errOf(b.Follow(t.Context(), wrongWay)), kv.ErrConflict)
			_, err := a.node.Standby().Switch(t.Context(), a.node.Replica().Own(), kv.Switch{Step: kv.SwitchForce}, &request.Trace{})
			wantErr(t, "force at the fenced site", err, kv.ErrConflict)
			a.goHome(b)
		})
	}
}

func TestDrainedSiteLearnsOfAForce(t *testing.T) {
	a, b := startTwo(t)
	var down atomic.Bool
	a.close()
	a.put("k", "v")
	b.follow(a, a.breakable(&down))
	b.steps(kv.SwitchCheck, kv.SwitchDrain)
	down.Store(true)
	b.steps(kv.SwitchForce)
	await(t, func() error {
		if !a.record().LockedOut {
			return errors.New("the old site trusts tokens whose revocation it would miss")
		}
		return nil
	})
}

func TestLiftedFenceStaysLifted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var down, noWayBack atomic.Bool
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	wayBack := (&site{t: t, url: "http://" + l.Addr().String()}).breakable(&noWayBack)
	a, b := start(t), start(t, func(c *config.Config, o *node.Options) {
		c.HTTPAdvertise = strings.TrimPrefix(wayBack, "http://")
		listen := func() (net.Listener, error) { return l, nil }
		o.Listeners = map[string]func() (net.Listener, error){"http-addr": listen}
	})
	a.put("k", "v")
	b.follow(a, a.breakable(&down))
	wantErr(t, "unfencing a standby", b.step(kv.SwitchUnfence), kv.ErrConflict)
	down.Store(true)
	b.steps(kv.SwitchForce)
	down.Store(false)
	b.awaitProblem("is fenced")
	wantErr(t, "unfencing beside the writer", a.step(kv.SwitchUnfence), kv.ErrConflict)
	noWayBack.Store(true)
	a.steps(kv.SwitchUnfence)
	noWayBack.Store(false)
	a.awaitProblem("BOTH")
	b.awaitProblem("BOTH")
	a.put("k", "lifted")
	a.goHome(b)
}

func TestSidesThatWereBothForcedReportEachOther(t *testing.T) {
	a, b := startTwo(t)
	var down atomic.Bool
	a.put("k", "v")
	b.follow(a, a.breakable(&down))
	b.steps(kv.SwitchCheck)
	must(b.Switch(t.Context(), kv.Switch{Step: kv.SwitchDrain, Back: way(b.breakable(&down))}))(t)
	down.Store(true)
	a.steps(kv.SwitchUnfence)
	b.steps(kv.SwitchForce)
	down.Store(false)
	for _, s := range []*site{a, b} {
		s.awaitProblem("BOTH")
	}
	for _, s := range []*site{a, b} {
		s.put("k", "v")
		s.steps(kv.SwitchForget)
		s.awaitProblem("")
		if strings.Contains(fmt.Sprint(s.record()), adminToken) {
			t.Error("the credentials outlast the watch")
		}
	}
}

func TestPromotionWaitsForASlowSource(t *testing.T) {
	a, b := startTwo(t)
	var down atomic.Bool
	b.follow(a, a.breakable(&down))
	b.steps(kv.SwitchCheck, kv.SwitchDrain)
	down.Store(true)
	time.AfterFunc(1200*time.Millisecond, func() { down.Store(false) }) // the leader has been asked several times by then
	must(b.node.Standby().Switch(t.Context(), b.node.Replica().Own(), kv.Switch{Step: kv.SwitchPromote}, &request.Trace{}))(t)
	b.put("k", "v")
}

func TestFenceIsLiftedBesideAnEmptiedStandbyButNoPossibleWriter(t *testing.T) {
	a, b := startTwo(t)
	var failure atomic.Pointer[wire.Problem]
	a.put("k", "v")
	b.follow(a, a.url)
	back := way(b.proxy(func(w http.ResponseWriter, _ *http.Request) bool {
		p := failure.Load()
		if p != nil {
			w.WriteHeader(p.Status)
			fmt.Fprintf(w, `{"code": %q}`, p.Code)
		}
		return p == nil
	}, nil))
	for _, step := range []kv.SwitchStep{kv.SwitchCheck, kv.SwitchDrain} {
		must(b.Switch(t.Context(), kv.Switch{Step: step, Back: back}))(t)
	}
	failure.Store(&wire.Problem{Status: http.StatusUnauthorized, Code: kv.CodeUnauthenticated})
	wantErr(t, "unfencing beside a server that rejects the token", a.step(kv.SwitchUnfence), kv.ErrConflict)
	failure.Store(&wire.Problem{Status: http.StatusServiceUnavailable, Code: kv.CodeNotReady})
	a.steps(kv.SwitchUnfence)
	a.put("k", "lifted")
}

func TestFenceStaysBesideAWriterThatIsPausedOrHasNoQuorum(t *testing.T) {
	a, b := startTwo(t)
	var respond atomic.Pointer[http.HandlerFunc]
	set := func(h http.HandlerFunc) { respond.Store(&h) }
	a.put("k", "v")
	b.follow(a, a.url)
	back := way(b.proxy(func(w http.ResponseWriter, r *http.Request) bool {
		h := respond.Load()
		if h != nil {
			(*h)(w, r)
		}
		return h == nil
	}, nil))
	for _, step := range []kv.SwitchStep{kv.SwitchCheck, kv.SwitchDrain} {
		must(b.Switch(t.Context(), kv.Switch{Step: step, Back: back}))(t)
	}
	id := must(a.Standby(t.Context()))(t).SourceID
	wantRefusal := func(cause string) {
		t.Helper()
		if err := a.step(kv.SwitchUnfence); !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), cause) {
			t.Fatalf("the result is %v, want a refusal with %q", err, cause)
		}
	}
	set(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	wantRefusal("paused writer")
	set(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Cluster", id)
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"code": %q}`, kv.CodeNoLeader)
	})
	wantRefusal("once it has a leader")
	set(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }) // a proxy without a server
	a.steps(kv.SwitchUnfence)
	a.put("k", "lifted")
}
