package differential

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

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
