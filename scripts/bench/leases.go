package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// activity is what a cluster has done since its start.
type activity struct {
	at                      time.Time
	entries, term, renewals uint64
	writtenBytes            uint64
	cpu                     time.Duration
	leader                  *procs.Node
}

func activityOf(ctx context.Context, c *cluster) (activity, error) {
	a := activity{at: time.Now(), cpu: cpuTime(c.pids())}
	for _, s := range c.nodes {
		st, statusErr := blackbox.FetchStatus(ctx, s.URL)
		renewals, _, metricErr := blackbox.Metric(ctx, s.URL, "sett_lease_renewals_total")
		written, ioErr := bytesWritten(s.Pid())
		if err := errors.Join(statusErr, metricErr, ioErr); err != nil {
			return a, err
		}
		a.entries, a.term = max(a.entries, st.LastLogIndex), max(a.term, st.Term)
		a.renewals, a.writtenBytes = a.renewals+uint64(renewals), a.writtenBytes+written
		if st.Role == "leader" {
			a.leader = s
		}
	}
	if a.leader == nil {
		return a, errors.New("no node leads")
	}
	return a, nil
}

// bytesWritten returns the bytes that a process has sent towards the disk, also through mapped files.
func bytesWritten(pid int) (n uint64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		var other uint64
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d\nread_bytes: %d\nwrite_bytes: %d", &other, &other, &other, &other, &other, &n)
	}
	return n, err
}

// measureLeases prints what the renewals of many leases cost, and then kills the leader. It fails if a lease ends.
func measureLeases(ctx context.Context, o options) error {
	c, err := o.store().start(ctx, 3)
	if err != nil {
		return err
	}
	defer c.stop()
	clients, err := dialEtcdClients(c)
	if err != nil {
		return err
	}
	defer clients.close()
	for _, client := range clients {
		client.SetEndpoints(c.target(bench.Etcd).Endpoints...) // so that it outlives a node
	}
	ids := make([]clientv3.LeaseID, o.leases)
	renewals := make([]<-chan *clientv3.LeaseKeepAliveResponse, o.leases)
	began := time.Now()
	if _, err := clients.each(o.leases, func(client *clientv3.Client, i int) error {
		lease, err := client.Grant(ctx, int64(o.leaseTTL/time.Second))
		if err != nil {
			return err
		}
		ids[i] = lease.ID
		renewals[i], err = client.KeepAlive(context.WithoutCancel(ctx), lease.ID) // a context that can end costs a goroutine
		return err
	}); err != nil {
		return err
	}
	fmt.Printf("leases granted at %.0f a second\n", float64(o.leases)/time.Since(began).Seconds())
	leader, err := watchRenewals(ctx, o, c)
	if err != nil {
		return err
	}
	leader.Kill()
	sleep.For(ctx, o.leaseTTL*3/2) // a lease that is no longer renewed has ended by then
	list, err := clients[0].Leases(ctx)
	if err != nil {
		return err
	}
	live, ended := map[clientv3.LeaseID]bool{}, 0
	for _, lease := range list.Leases {
		live[lease.ID] = true
	}
	for i, id := range ids {
		if !live[id] || closed(renewals[i]) {
			ended++
		}
	}
	if ended > 0 {
		return fmt.Errorf("%d of %d leases have ended although their clients renewed them", ended, o.leases)
	}
	fmt.Printf("no lease has ended %v after kill -9 of the leader\n\n", o.leaseTTL*3/2)
	return nil
}

// watchRenewals prints what c does for the time to live of a lease, and returns its leader.
func watchRenewals(ctx context.Context, o options, c *cluster) (*procs.Node, error) {
	sleep.For(ctx, o.leaseTTL/2) // the nodes finish their work on the grants
	before, err := activityOf(ctx, c)
	if err != nil {
		return nil, err
	}
	sleep.For(ctx, o.leaseTTL)
	after, err := activityOf(ctx, c)
	if err != nil {
		return nil, err
	}
	renewals := after.renewals - before.renewals
	fmt.Printf("%d leases of %v, for %v: %d renewals, %v cpu/op, %d log entries, %d bytes written to disk, %d elections\n",
		o.leases, o.leaseTTL, after.at.Sub(before.at).Round(time.Second), renewals, (after.cpu-before.cpu)/time.Duration(max(1, renewals)),
		after.entries-before.entries, after.writtenBytes-before.writtenBytes, after.term-before.term)
	printMemory("with the leases", c.pids())
	return after.leader, nil
}

// closed empties c and reports whether it is closed.
func closed(c <-chan *clientv3.LeaseKeepAliveResponse) bool {
	for {
		select {
		case _, open := <-c:
			if !open {
				return true
			}
		default:
			return false
		}
	}
}
