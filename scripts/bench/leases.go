package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
)

// activity is what a cluster has done since its start.
type activity struct {
	at                      time.Time
	entries, term, renewals uint64
	writtenBytes            uint64
	cpu                     time.Duration
	leader                  *server
}

func activityOf(ctx context.Context, t target, servers []*server) (activity, error) {
	a := activity{at: time.Now(), cpu: cpuTime(t.pids)}
	for _, s := range servers {
		st, statusErr := blackbox.FetchStatus(ctx, s.url)
		renewals, _, metricErr := blackbox.Metric(ctx, s.url, "sett_lease_renewals_total")
		written, ioErr := bytesWritten(s.cmd.Process.Pid)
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
func measureLeases(ctx context.Context, t target, servers []*server) error {
	f, err := t.load(ctx, "leases", manyClients, func() error {
		sleep.For(ctx, t.leaseTTL/2) // the stores finish their work on the grants
		before, err := activityOf(ctx, t, servers)
		if err != nil {
			return err
		}
		sleep.For(ctx, t.leaseTTL)
		after, err := activityOf(ctx, t, servers)
		if err != nil {
			return err
		}
		renewals := after.renewals - before.renewals
		fmt.Printf("%d leases of %v, for %v: %d renewals, %v cpu/op, %d log entries, %d bytes written to disk, %d elections\n",
			t.leases, t.leaseTTL, after.at.Sub(before.at).Round(time.Second), renewals, (after.cpu-before.cpu)/time.Duration(max(1, renewals)),
			after.entries-before.entries, after.writtenBytes-before.writtenBytes, after.term-before.term)
		printMemory("with the leases", t.pids)
		after.leader.kill()
		sleep.For(ctx, t.leaseTTL*3/2) // a lease that is no longer renewed has ended by then
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	fmt.Printf("granted at %.0f a second; ended up to %v after kill -9 of the leader: %d\n", f.PerSecond, t.leaseTTL*3/2, f.Errors)
	if f.Errors > 0 {
		return fmt.Errorf("%d of %d leases have ended although their clients renewed them", f.Errors, t.leases)
	}
	return nil
}
