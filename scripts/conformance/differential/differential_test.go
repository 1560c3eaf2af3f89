// Package differential sends the same random calls to etcd and to Sett, and compares each response and each event. It
// kills members of Sett in between, during writes.
//
// It tolerates only the differences in known_test.go, which quotes them from docs/etcd/api.md.
package differential

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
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
	seed, rounds, steps := cmp.Or(os.Getenv("TEST_SEED"), "1"), 1, 1500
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

// killDuringWrite kills members of Sett during a big write, and starts them again. The write must take effect entirely
// or not at all, and it must last if it was acknowledged.
func (r *run) killDuringWrite() {
	g, guard := r.g, []byte("kills")
	// The write changes the key that it compares, so a repetition has no effect.
	r.call(&pb.PutRequest{Key: guard})
	write := g.bulkWrite(pick(g, 20, 200, 3000))
	write.Success = append(write.Success, putOp(&pb.PutRequest{Key: guard}))
	write.Compare = []*pb.Compare{
		{Key: guard, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: g.newest}},
	}

	victims, conn, done := r.victims(), r.sett, make(chan error, 1)
	go func() {
		_, err := send(r.t.Context(), conn, write)
		done <- err
	}()
	r.restartAfter(time.Duration(g.IntN(60))*time.Millisecond, victims)
	if g.oneIn(4) { // once more, during the start
		r.restartAfter(time.Duration(g.IntN(400))*time.Millisecond, victims)
	}
	for _, i := range victims {
		r.cluster.AwaitReady(i)
	}
	acknowledged := <-done == nil
	if slices.Contains(victims, r.member) {
		r.connect()
		r.resumeWatches()
	}

	again, err := send(r.t.Context(), r.sett, write)
	switch repeated, _ := again.(*pb.TxnResponse); {
	case err != nil:
		r.t.Fatalf("the write after a kill failed: %v", err)
	case !repeated.Succeeded:
		r.counts["writes that outlived a kill"]++
		r.askEtcd(write)
	case acknowledged:
		r.t.Fatalf("the kill of the members %v lost an acknowledged write", victims)
	default:
		r.compare(write, again, nil)
	}
	r.audit()
}

// victims returns in turn all members, the leader, all members, and the member that gets the calls.
func (r *run) victims() (members []int) {
	switch r.steps / killEvery % 4 {
	case 2:
		return []int{r.cluster.Leader()}
	case 0:
		return []int{r.member}
	}
	for i := range r.cluster.Endpoints {
		members = append(members, i)
	}
	return members
}

// restartAfter lets members run for d, kills them, and starts them again. d only varies the moment of the kill.
func (r *run) restartAfter(d time.Duration, members []int) {
	<-time.After(d)
	for _, i := range members {
		r.cluster.Kill(i)
	}
	for _, i := range members {
		r.cluster.Spawn(i)
	}
	r.counts["kills"]++
}
