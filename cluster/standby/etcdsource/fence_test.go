package etcdsource

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/procs"
)

func checked(t *testing.T, s *Source, standby string, number uint64) role.Fence {
	t.Helper()
	f, err := s.CheckFence(t.Context(), role.Fence{Standby: standby, Number: number})
	check.Must(t, err)
	return f
}

func raise(t *testing.T, s *Source, f role.Fence) error {
	_, err := s.Fence(t.Context(), f)
	return err
}

func TestCheckFenceNeedsEachMemberAndNoProxy(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	first, second := e.add(1), e.add(2)
	proxy := e.serve(1)
	_, err := openAt(t, first.url, proxy.url).CheckFence(t.Context(), role.Fence{})
	wantError(t, err, "--from-etcd "+first.url+","+second.url)
	s := openAt(t, strings.Replace(first.url, "http://", "", 1))
	checked(t, s, "a", 1)
	second.stop()
	for url, want := range map[string]string{
		second.url: "can't reach the member", proxy.url: "the member 1 responds", first.url: "it advertises none",
	} {
		e.with(func() { e.members = []*pb.Member{e.members[0], {ID: 2, ClientURLs: []string{url}}} })
		_, err = s.CheckFence(t.Context(), role.Fence{})
		wantError(t, err, want)
	}
}

func TestFenceFailsAfterEtcdHasChanged(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	s := openAt(t, e.add(1).url)
	f := checked(t, s, "a", 1)
	e.count(pb.Maintenance_Alarm_FullMethodName)
	e.with(func() { e.id = 0xc2 })
	wantError(t, raise(t, s, f), "another cluster")
	if e.count(pb.Maintenance_Alarm_FullMethodName) > 0 {
		t.Error("another cluster was fenced")
	}
	e.with(func() { e.id = 0xc1 })
	e.add(2)
	wantError(t, raise(t, s, f), "new member 2")
}

func TestUnfenceLiftsNoLaterOrForeignFence(t *testing.T) {
	t.Parallel()
	s := openAt(t, newEtcd(t).add(1).url)
	other := checked(t, s, "b", 1)
	for number := range uint64(3) {
		check.Must(t, raise(t, s, checked(t, s, "a", number)))
	}
	wantError(t, raise(t, s, other), "another switch")
	check.Must(t, s.Unfence(t.Context(), role.Fence{Standby: "a", Number: 1}))
	left, err := s.alarms(t.Context())
	if len(left) != 2 || left[0] != alarmID(role.Fence{Standby: "a", Number: 2}) || left[1] != alarmID(other) {
		t.Errorf("the alarms %x are left: %v", left, err)
	}
}

func servePeers(t *testing.T, cluster string) *fakeMember {
	l, err := net.Listen("tcp", procs.Addrs(t, 1)[0])
	check.Must(t, err)
	t.Cleanup(func() { l.Close() })
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", cluster)
	}))
	return &fakeMember{url: "http://" + l.Addr().String(), stop: func() { l.Close() }}
}

func TestRetireNeedsEveryPortToRefuse(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	peer, unrelated := servePeers(t, "c1"), servePeers(t, "c2")
	first, second := e.add(1, unrelated.url), e.add(2, peer.url)
	s := openAt(t, first.url)
	f := checked(t, s, "a", 1)
	check.Must(t, raise(t, s, f))
	for _, port := range []*fakeMember{first, second, peer} {
		wantError(t, s.Retire(t.Context(), f, 10), "still accepts connections at "+hostOf(port.url))
		port.stop()
	}
	impatient := openWith(t, patience{request: time.Nanosecond}, first.url)
	wantError(t, impatient.Retire(t.Context(), f, 10), "unknown whether")
	check.Must(t, openAt(t, first.url).Retire(t.Context(), f, 10))

	f.Members = strings.ReplaceAll(f.Members, `"machine":"`, `"machine":"not-`)
	wantError(t, s.Retire(t.Context(), f, 10), "only the machine not-")
	wantError(t, s.Retire(t.Context(), role.Fence{}, 10), "not recorded")
}

func TestRetireRemembersAWriteBehindTheFence(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	m := e.add(1)
	s := openAt(t, m.url)
	f := checked(t, s, "a", 1)
	e.responses <- events("10 a 1")
	e.with(func() { e.rev = 9 })
	check.Must(t, raise(t, s, f))
	s.Follow(t.Context(), 9, func(role.Revision) error { return errors.New("drained") })
	m.stop()
	if err := s.Retire(t.Context(), f, 9); !errors.Is(err, role.ErrUnfenced) {
		t.Errorf("got %v", err)
	}
}

func TestMembersAreThoseThatRespondOrAreKnown(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	given, live := e.add(1), e.add(2)
	stopped, known := e.add(3), e.add(4)
	stopped.stop()
	known.stop()
	removed := e.serve(5).url
	got, err := openAt(t, given.url, known.url, removed).Members(t.Context(), []string{known.url, removed})
	if err != nil || strings.Join(got, " ") != live.url+" "+known.url {
		t.Errorf("the members are %v: %v", got, err)
	}
	_, err = openAt(t, strings.Replace(given.url, "http", "https", 1)).identify(t.Context(), live.url, 2)
	wantError(t, err, "has no TLS")
}
