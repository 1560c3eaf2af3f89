// Package differential sends the same random calls to etcd and to Sett, and compares each response and each event. It
// kills members of Sett in between, during writes.
//
// It tolerates only the differences in known_test.go, which quotes them from docs/etcd.md.
package differential

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/scripts/conformance/rig"
)

const (
	// patience bounds every call. It only turns a hang into a failure.
	patience = 2 * time.Minute
	// killEvery is the number of steps between two kills.
	killEvery = 400
	// renewEvery is the time between two renewals of all leases. No lease that has keys may expire.
	renewEvery = time.Minute
)

func TestSameResponsesAsEtcd(t *testing.T) {
	seed, rounds, steps := cmp.Or(os.Getenv("TEST_SEED"), fmt.Sprint(rand.Uint32())), 1, 1500
	if os.Getenv("TEST_LONG") == "1" {
		rounds, steps = len(engines), 3000
	}
	for round := range rounds {
		for _, members := range []int{1, 3} {
			t.Run(fmt.Sprintf("members=%d,round=%d", members, round), func(t *testing.T) {
				t.Parallel()
				t.Log("TEST_SEED=" + seed)
				r := newRun(t, newGenerator(sha256.Sum256([]byte(seed+" "+t.Name()))), members, round)
				defer func() { t.Logf("after %d steps: %v", r.steps, r.counts) }()
				r.play(steps)
			})
		}
	}
}

// run is one sequence of calls, on servers of its own. It ends at the first difference.
type run struct {
	t       *testing.T
	g       *generator
	cluster *rig.Cluster
	// sett is the connection to the member that gets the calls, and member is its index.
	etcd, sett *grpc.ClientConn
	member     int
	streams    [3]streamPair
	renewed    time.Time

	steps  int
	counts map[string]int
}

func newRun(t *testing.T, g *generator, members, engine int) *run {
	r := &run{t: t, g: g, renewed: time.Now(), counts: map[string]int{}}
	r.etcd, r.cluster = dial(t, startEtcd(t)), startSett(t, members, engines[engine])
	r.connect()
	return r
}

// connect sends the next calls to a follower, if the cluster has one.
func (r *run) connect() {
	r.member = (r.cluster.Leader() + 1) % len(r.cluster.Endpoints)
	r.sett = dial(r.t, r.cluster.Endpoints[r.member])
}

func (r *run) play(steps int) {
	for _, rev := range []int64{-1, 0, 0} { // etcd treats them specially before the first compaction
		r.call(&pb.CompactionRequest{Revision: rev})
	}
	for r.steps < steps {
		if time.Since(r.renewed) > renewEvery {
			r.renewLeases()
		}
		if r.steps++; r.steps%killEvery == 0 {
			r.killDuringWrite()
		}
		r.step()
	}
	r.compareWatches()
	r.audit()
	r.compareDigests()
	for _, name := range []string{"responses", "errors", "events", "kills"} {
		if r.counts[name] == 0 {
			r.t.Errorf("the run had no %s", name)
		}
	}
}

// step makes one random call, or a few that belong together.
func (r *run) step() {
	g := r.g
	streams := &r.streams[g.IntN(len(r.streams))]
	switch p := g.IntN(1000); {
	case p < 1:
		r.call(&pb.PutRequest{Key: make([]byte, maxKeyBytes+1)})
	case p < 225:
		r.call(g.put())
	case p < 230:
		r.call(g.bulkWrite(pick(g, 300, 1000, 3000)))
	case p < 470:
		r.call(g.read())
	case p < 490:
		req := g.read()
		got, err := rangeStream(r.t.Context(), r.sett, req)
		r.tolerate(streamSorts)
		r.compare(req, got, err)
	case p < 530:
		r.call(g.remove())
	case p < 830:
		r.call(g.txn(pick(g, 0, 1, 1, 2, 4), g.oneIn(5)))
	case p < 920:
		r.call(g.leaseCall())
	case p < 926:
		r.compact(streams)
	case p < 966:
		r.watch(streams, g.watch())
	case p < 980:
		r.cancelWatch(streams, g.IntN(1000))
	case p < 986:
		r.compareWatches()
	case p < 990:
		r.compareWatches()
		streams.close()
	default:
		r.pages(g.firstPage())
	}
}

// compact compacts the history, and watches the oldest revision that is left.
func (r *run) compact(streams *streamPair) {
	r.compareWatches() // whether a compaction cancels a watch that lags depends on timing
	if req := r.g.compaction(); r.call(req) != nil {
		r.g.compacted = req.Revision
		r.counts["compactions"]++
		all := []byte{0}
		r.watch(streams, &pb.WatchCreateRequest{Key: all, RangeEnd: all, StartRevision: req.Revision, PrevKv: true})
		r.cancelWatch(streams, len(streams.watches)-1)
	}
}

func (r *run) renewLeases() {
	began := time.Now()
	for _, id := range leaseIDs {
		r.call(&pb.LeaseKeepAliveRequest{ID: id})
	}
	r.renewed = began
}

// pages compares the pages of a range, from req on.
func (r *run) pages(req *pb.RangeRequest) {
	for {
		page, _ := r.call(req).(*pb.RangeResponse)
		if !page.GetMore() {
			return
		}
		req.Key = successor(page.Kvs[len(page.Kvs)-1].Key)
	}
}

// audit compares all keys, at the newest and at the oldest revision, and all leases.
func (r *run) audit() {
	for _, rev := range []int64{0, r.g.compacted} {
		r.pages(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 1000, Revision: rev})
	}
	for _, id := range leaseIDs {
		r.call(&pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	}
}

// compareDigests checks that the members that got no calls have the same data as the one that got them.
func (r *run) compareDigests() {
	want := digestOf(r.t, r.cluster.Endpoints[r.member])
	for _, endpoint := range r.cluster.Endpoints {
		if got := digestOf(r.t, endpoint); got != want || got.Revision != r.g.newest || got.Hash == "" {
			r.t.Fatalf("%s has the digest %+v, want %+v at revision %d", endpoint, got, want, r.g.newest)
		}
	}
}
