package main

import (
	"context"
	"io"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// renewLeases grants leases and renews them until standard input ends. The report describes the grants. Its errors are the
// leases that the cluster no longer has, or that their client has given up.
func (l load) renewLeases(ctx context.Context) (report, error) {
	for _, c := range l.conns {
		c.SetEndpoints(l.endpoints...) // so that it outlives a member
	}
	ids := make([]clientv3.LeaseID, l.leases)
	renewals := make([]<-chan *clientv3.LeaseKeepAliveResponse, l.leases)
	began := time.Now()
	latencies, err := l.each(l.leases, func(c *clientv3.Client, i int) error {
		lease, err := c.Grant(ctx, int64(l.leaseTTL/time.Second))
		if err != nil {
			return err
		}
		ids[i] = lease.ID
		renewals[i], err = c.KeepAlive(context.WithoutCancel(ctx), lease.ID) // a context that can end costs a goroutine
		return err
	})
	if err != nil {
		return report{}, err
	}
	r := newReport(l.leases, begin().Sub(began), latencies)
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return r, err
	}
	list, err := l.conns[0].Leases(ctx)
	if err != nil {
		return r, err
	}
	live := map[clientv3.LeaseID]bool{}
	for _, lease := range list.Leases {
		live[lease.ID] = true
	}
	for i, id := range ids {
		if !live[id] || closed(renewals[i]) {
			r.Errors++
		}
	}
	return r, nil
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
