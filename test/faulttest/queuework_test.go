package faulttest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// sender is the command of the workers. Its service is up while the file $0/up exists, and has a log of its mails.
const sender = `read -r to
[ -e "$0/up" ] || { echo "connection refused" >&2; exit 75; }
case $to in
bad*) echo "no such user: $to" >&2; exit 65 ;;
esac
echo "$to" >>"$0/sent"`

// mailTest is a queue whose workers are processes of sett queue work.
type mailTest struct {
	*cluster
	api     *client.Client
	service string // a directory
	workers []*procs.Process
	random  *rand.Rand
	kills   int
}

// The workers have the default attempts and delays. SETT_FAULT_JOBS=10000 SETT_FAULT_OUTAGE=60 is the full size.
func TestFaultJobsOutlastTheirServiceAndKills(t *testing.T) {
	long.Test(t)
	t.Parallel()
	jobs := setting(t, "SETT_FAULT_JOBS", 200)
	outage := time.Duration(setting(t, "SETT_FAULT_OUTAGE", 4)) * time.Second
	m := &mailTest{cluster: emptyCluster(t), service: t.TempDir(), random: rand.New(rand.NewPCG(seedOf(t), 0))}
	for _, id := range threeIDs {
		m.Add(mustBinary(t), id)
	}
	m.start()
	var err error
	m.api, err = client.New(client.Config{Endpoints: m.URLs(), Timeout: time.Minute})
	must(t, err)
	defer m.api.Close()
	values, first := m.addJobs(jobs)
	for range 3 {
		m.workers = append(m.workers, m.startWorker())
	}

	m.awaitStatus("failed jobs", func(s kv.QueueStatus) bool { return s.Delayed > 0 })
	for end := time.Now().Add(outage); time.Now().Before(end); {
		m.killSome()
		m.wait(min(outage/6, time.Until(end)))
	}
	if s := m.awaitStatus("the queue", func(kv.QueueStatus) bool { return true }); unfinished(s) != jobs {
		t.Fatalf("after the outage, %d of %d jobs are left: %+v", unfinished(s), jobs, s)
	}
	must(t, os.WriteFile(filepath.Join(m.service, "up"), nil, 0o600))
	for _, left := range []int{jobs * 9 / 10, jobs / 2, jobs / 5} {
		m.awaitStatus("progress", func(s kv.QueueStatus) bool { return unfinished(s) <= left })
		m.killSome()
	}
	status := m.awaitStatus("the last job", func(s kv.QueueStatus) bool { return unfinished(s) == 0 })
	for _, w := range m.workers {
		if err := w.Stop(); err != nil && w.Output() != "" { // a new worker may not handle signals yet
			t.Errorf("a worker ended with %v", err)
		}
	}

	m.checkDead(values, status)
	m.checkFinishedOnce(values, first)
	m.mustRun()
}

func unfinished(s kv.QueueStatus) int { return int(s.Waiting + s.Delayed + s.Taken) }

// addJobs adds n jobs, of which each hundredth is bad. It returns their values by id, and the first revision.
func (m *mailTest) addJobs(n int) (values map[string]string, first kv.Revision) {
	values = map[string]string{}
	for len(values) < n {
		ops := []kv.Op{{Kind: kv.OpEnqueue, Key: "mail", Value: fmt.Append(nil, "bad", len(values))}}
		for i := len(values) + 1; i < min(len(values)+100, n); i++ {
			ops = append(ops, kv.Op{Kind: kv.OpEnqueue, Key: "mail", Value: fmt.Append(nil, "user", i)})
		}
		res, err := m.api.Txn(m.t.Context(), kv.Txn{Then: ops})
		m.must(err)
		if first == 0 {
			first = res.Revision
		}
		for i := range ops {
			values[res.Ops[i].JobID()] = string(ops[i].Value)
		}
	}
	return values, first
}

func (m *mailTest) startWorker() *procs.Process {
	args := strings.Fields("queue work mail --concurrency 4 --ttl 5s --give-up-code 65 -- sh -c")
	return procs.Spawn(m.t, m.Command(m.Nodes[0].Bin, append(args, sender, m.service)...))
}

// killSome kills a worker and the leader, and starts them again.
func (m *mailTest) killSome() {
	m.t.Helper()
	m.mustWork()
	i, leader := m.random.IntN(len(m.workers)), m.leader()
	m.workers[i].Kill()
	leader.Kill()
	m.kills++
	m.workers[i] = m.startWorker()
	m.startAgain(leader)
	m.awaitReady(time.Minute)
}

// mustWork ends the test if a worker has ended by itself.
func (m *mailTest) mustWork() {
	m.t.Helper()
	for _, w := range m.workers {
		if !w.Running() {
			m.t.Fatalf("a worker ended by itself: %v", w.Wait())
		}
	}
}

func (m *mailTest) awaitStatus(what string, ok func(kv.QueueStatus) bool) (s kv.QueueStatus) {
	m.t.Helper()
	m.await(15*time.Minute, what, func(ctx context.Context) (err error) {
		m.mustWork()
		s, err = m.api.Queue("mail").Status(ctx, 1000)
		if err == nil && !ok(s) {
			m.wait(200 * time.Millisecond) // each status counts all jobs
			err = fmt.Errorf("%d waiting, %d delayed, %d taken, %d dead", s.Waiting, s.Delayed, s.Taken, s.Dead)
		}
		return err
	})
	return s
}

// checkDead checks that just the bad jobs are dead, with their reasons, and that the gauge counts them.
func (m *mailTest) checkDead(values map[string]string, s kv.QueueStatus) {
	want, got := map[string]string{}, map[string]string{}
	for id, value := range values {
		if strings.HasPrefix(value, "bad") {
			want[id] = "exit code 65: no such user: " + value
		}
	}
	for _, job := range s.DeadJobs {
		got[job.ID] = job.Reason
	}
	if !maps.Equal(got, want) {
		m.t.Fatalf("the dead jobs are %q, want %q", got, want)
	}
	m.await(2*time.Minute, "the gauge of dead jobs", func(ctx context.Context) error {
		n, _, err := blackbox.Metric(ctx, m.leader().URL, `sett_queue_jobs{queue="mail",state="dead"}`)
		if err == nil && int(n) != len(want) {
			err = fmt.Errorf("it is %v, want %d", n, len(want))
		}
		return err
	})
}

// checkFinishedOnce checks in the history that each job was deleted once, and in the service's log that each good one
// was sent. A mail may be sent again if its worker has lost the job.
func (m *mailTest) checkFinishedOnce(values map[string]string, first kv.Revision) {
	const jobs, end = "mail/_jobs/", "mail/_jobs/~end"
	_, err := m.api.Put(m.t.Context(), end, nil, client.WriteOptions{})
	m.must(err)
	ctx := m.within(5 * time.Minute)
	watch, err := m.api.Watch(ctx, kv.PrefixRange(jobs), client.WatchOptions{From: first})
	m.must(err)
	defer watch.Close()
	deletions := map[string]int{}
	for ended := false; !ended; {
		batch, err := watch.Next(ctx)
		m.must(err)
		for _, e := range batch.Events {
			ended = e.Item.Key == end
			if e.Type != kv.EventPut {
				deletions[strings.TrimPrefix(e.Item.Key, jobs)]++
			}
		}
	}
	log, err := os.ReadFile(filepath.Join(m.service, "sent"))
	m.must(err)
	mails, sent := strings.Fields(string(log)), map[string]bool{}
	for _, to := range mails {
		sent[to] = true
	}
	for id, value := range values {
		if deletions[id] != 1 || sent[value] == strings.HasPrefix(value, "bad") {
			m.t.Errorf("job %s with %s was deleted %d times; sent: %t", id, value, deletions[id], sent[value])
		}
	}
	m.t.Logf("%d jobs, %d mails of which %d were repeated; %d workers and as many leaders killed",
		len(values), len(mails), len(mails)-len(sent), m.kills)
}
