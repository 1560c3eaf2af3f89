package httpapi

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/queues"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/wire"
)

const (
	queuePrefix = "/v1/queues/"
	queuePath   = queuePrefix + "{name:.+}"
	// defaultJobTTL is the time of a worker that names neither a ttl nor a lease.
	defaultJobTTL = 30 * time.Second
	// These bound the holders and the dead jobs in the status of a queue.
	defaultListedHolders, maxListedHolders = 100, 1000
	defaultListedQueues                    = 100
)

// queueRoute returns the route POST /v1/queues/{name}/ACTION. h gets a valid name.
func queueRoute(action string, h handler, params ...string) route {
	checked := func(ctx context.Context, x *exchange) error {
		if err := cmp.Or(kv.CheckQueue(x.pathName()), x.rejectEncoding()); err != nil {
			return err
		}
		defer func() { x.call.Write = true }() // an error needs an outcome, also if a read has failed
		return h(ctx, x)
	}
	e := endpoint{handle: checked, params: params, leader: true, waits: action == "take"}
	return route{name: "queue_" + action, path: queuePath + "/" + action, methods: map[string]endpoint{http.MethodPost: e}}
}

func (s *Server) getQueue(ctx context.Context, x *exchange) error {
	// The command line suggests this path. As the name of another queue, it would show no jobs.
	if strings.HasSuffix(strings.TrimPrefix(x.call.Path, queuePrefix), "/status") {
		return kv.Errorf(kv.CodeInvalidArgument,
			"GET /v1/queues/NAME counts the jobs, without /status; if the name ends so, write that slash as %%2F")
	}
	limit, err := x.params.number("limit", 1, maxListedHolders, defaultListedHolders)
	if err := cmp.Or(err, kv.CheckQueue(x.pathName())); err != nil {
		return err
	}
	status, err := queues.Status(ctx, x.session, x.pathName(), limit)
	return x.writeResult(wire.NewQueueStatus(status), err)
}

// listQueues serves GET /v1/queues.
func (s *Server) listQueues(ctx context.Context, x *exchange) error {
	limit, err := x.params.number("limit", 1, kv.MaxQueuesLimit, defaultListedQueues)
	if err != nil {
		return err
	}
	q := kv.QueuesQuery{Prefix: x.params.get("prefix"), After: x.params.get("after"), Limit: limit}
	list, err := x.session.Queues(ctx, q)
	return x.writeResult(wire.NewQueueList(list), err)
}

func (p params) delay() (time.Duration, error) { return p.duration("delay", 0, kv.MaxTTL, 0) }

func (s *Server) addJob(ctx context.Context, x *exchange) (err error) {
	op := kv.Op{Kind: kv.OpEnqueue, Key: x.pathName()}
	var badDelay, badTTL error
	op.ContentType, _, err = singleHeader(x.r.Header, "Content-Type")
	op.Delay, badDelay = x.params.delay()
	op.TTL, badTTL = x.params.ttl()
	if err := cmp.Or(err, badDelay, badTTL); err != nil {
		return err
	}
	op.Value, err = x.readValue(op.Key)
	if err != nil {
		return err
	}
	res, err := x.session.Txn(ctx, kv.Txn{Then: []kv.Op{op}, Once: x.once(op.Value)})
	if err != nil {
		return err
	}
	return x.writeJSON(http.StatusCreated, wire.NewJobName(kv.Job{Queue: op.Key, ID: res.Ops[0].JobID()}))
}

func (s *Server) takeJob(_ context.Context, x *exchange) error {
	ttl, badTTL := x.params.duration("ttl", kv.MinTTL, kv.MaxTTL, 0)
	lease, badLease := x.params.lease("lease")
	wait, badWait := x.params.wait()
	attempts, badAttempts := x.params.number("attempts", 1, math.MaxInt32, 0)
	switch err := cmp.Or(badTTL, badLease, badWait, badAttempts, x.noBody()); {
	case err != nil:
		return err
	case lease == 0:
		ttl = cmp.Or(ttl, defaultJobTTL)
	case ttl != 0:
		return badParam("ttl", "a worker has a job for a time or for as long as a lease lasts; give one of the two")
	}
	job, err := s.waiters.Take(x.r.Context(), x.session, queues.Request{
		Queue: x.pathName(), Worker: cmp.Or(x.params.get("worker"), gate.Host(x.call.Remote)),
		TTL: ttl, Lease: lease, Attempts: uint64(attempts), Wait: wait, Once: x.once(nil),
	})
	x.call.Write = true // for the audit log
	switch {
	case queues.IsEmpty(err):
		return x.writeDone(nil)
	case err != nil:
		return err
	}
	return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte { return wire.AppendJob(buf, job, next) })
}

// job returns the job that the path and the parameters describe.
func (x *exchange) job(required ...string) (kv.Job, error) {
	for _, name := range required {
		if !x.params.has(name) {
			return kv.Job{}, badParam(name, "it is missing; copy it from the response to take")
		}
	}
	fence, err := x.params.revision("fence", "a fence is not 0")
	return kv.Job{Queue: x.pathName(), ID: x.params.get("id"), Fence: fence}, cmp.Or(err, x.noBody())
}

// asHolder executes a transaction that succeeds only if the worker still has its job.
func (x *exchange) asHolder(ctx context.Context, job kv.Job, t kv.Txn) error {
	t.Once = x.once(nil)
	res, err := x.session.Txn(ctx, t)
	if err == nil && !res.Succeeded {
		return kv.LostJob(job)
	}
	return x.writeDone(err)
}

func (s *Server) finishJob(ctx context.Context, x *exchange) error {
	job, err := x.job("id", "fence")
	if err != nil {
		return err
	}
	return x.asHolder(ctx, job, job.Finish())
}

func (s *Server) releaseJob(ctx context.Context, x *exchange) error {
	job, err := x.job("id", "fence")
	delay, badDelay := x.params.delay()
	if err := cmp.Or(err, badDelay); err != nil {
		return err
	}
	if x.params.flag("dead") {
		return x.giveUp(ctx, job)
	}
	if err := x.params.reject("only a job that is given up has a reason; add dead=true", "reason"); err != nil {
		return err
	}
	return x.asHolder(ctx, job, queues.Delay(job, delay))
}

func (x *exchange) giveUp(ctx context.Context, job kv.Job) error {
	reason := x.params.get("reason")
	if len(reason) > jobkey.MaxReasonBytes {
		return badParam("reason", "it may have %d bytes, not %d; shorten it", jobkey.MaxReasonBytes, len(reason))
	}
	if err := x.params.reject("a dead job waits until it is retried; give delay or dead", "delay"); err != nil {
		return err
	}
	return x.writeDone(queues.GiveUp(ctx, x.session, job, reason, x.once(nil)))
}

func (s *Server) extendJob(ctx context.Context, x *exchange) error {
	ttl, badTTL := x.params.duration("ttl", kv.MinTTL, kv.MaxTTL, defaultJobTTL)
	job, err := x.job("id", "fence")
	if err := cmp.Or(badTTL, err); err != nil {
		return err
	}
	return x.asHolder(ctx, job, queues.Extend(job, ttl))
}

func (s *Server) retryJob(ctx context.Context, x *exchange) error {
	if x.params.flag("all") {
		return x.retryAll()
	}
	if !x.params.has("id") {
		return badParam("id", "it is missing; GET /v1/queues/NAME lists the dead jobs, and all=true returns them all")
	}
	job, err := x.job()
	if err != nil {
		return err
	}
	return x.writeDone(queues.Retry(ctx, x.session, job, x.once(nil)))
}

// retryAll serves retry?all=true. The request's timeout bounds each of its transactions.
func (x *exchange) retryAll() error {
	if err := cmp.Or(x.params.reject("give id or all", "id"), x.noBody()); err != nil {
		return err
	}
	res, err := queues.RetryAll(x.r.Context(), x.session, x.pathName(), x.once(nil))
	return x.writeResult(wire.Retried(res), err)
}
