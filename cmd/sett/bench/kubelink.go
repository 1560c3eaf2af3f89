package bench

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// roles returns a connection to the leader and one to a follower. Each is nil if no endpoint has that role.
func (t *trial) roles() (leader, follower etcdClient) {
	for _, c := range t.dial(len(t.Target.Endpoints)) {
		var status *clientv3.StatusResponse
		err := t.request(func(ctx context.Context) (err error) {
			status, err = c.Status(ctx, c.Endpoints()[0])
			return err
		})
		switch {
		case err != nil: // the user may lack the permission
		case status.Leader == status.Header.MemberId:
			leader = c
		default:
			follower = c
		}
	}
	return leader, follower
}

// sendTo makes the next rows use the connection to a node with that role. If there is none, their note says so.
func (t *trial) sendTo(c etcdClient, role string) {
	t.note = ""
	if c == nil {
		t.note = "no endpoint is known to be " + role
	} else {
		t.clients = []etcdClient{c}
	}
	t.advance() // the first write through a new node is slow
	t.settle()
}

// lone measures one client that waits for each put.
func lone(t *trial) {
	measure := func(name string, c etcdClient, role string) {
		if !t.wants(name) {
			return
		}
		t.sendTo(c, role)
		var times Histogram
		began := time.Now()
		for i := 0; i < t.few(1000) || time.Since(began) < t.LatencySpan; i++ {
			t.timePut(t.client(i), i, &times)
		}
		t.report(name, latencies(&times, time.Since(began)))
	}
	leader, follower := t.roles()
	measure("leader", leader, "the leader")
	measure("follower", follower, "a follower")
}

// timePut puts 256 bytes to the key with the number i, and adds its latency to times.
func (t *trial) timePut(c etcdClient, i int, times *Histogram) {
	began := time.Now()
	t.put(c, t.key("pods", i), 256)
	times.Add(time.Since(began))
}

// link measures writes that show the cost of the network between the nodes.
func link(t *trial) {
	leader, follower := t.roles()
	if t.wants("far") {
		t.sendTo(follower, "a follower")
		create := func(c etcdClient, i int) { t.change(c, 0, putOp(t.key("jobs", i), 500)) }
		t.report("far", rate(t.loop(200, 2*t.span(), create)))
	}
	t.sendTo(leader, "the leader")
	put := func(sizeBytes int) func(etcdClient, int) {
		return func(c etcdClient, i int) { t.put(c, t.key("pods", i), sizeBytes) }
	}
	timed := func(name string, perSecond int) {
		if !t.wants(name) {
			return
		}
		var times Histogram
		_, took := t.paced(t.few(max(100, 3*perSecond)), perSecond, func(c etcdClient, i int) { t.timePut(c, i, &times) })
		t.report(name, latencies(&times, took))
	}
	timed("idle", 10)
	timed("busy", 300)
	t.repeat("small", 64, put(256))
	t.repeat("large", 128, put(32<<10))
}
