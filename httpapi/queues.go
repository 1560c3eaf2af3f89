package httpapi

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/internal/front/queues"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	queuePrefix = "/v1/queues/"
	queuePath   = queuePrefix + "{name:.+}"
	// defaultJobTTL is the time of a worker that names neither a ttl nor a lease.
	defaultJobTTL = 30 * time.Second
	// These bound the holders in the status of a queue.
	defaultListedHolders, maxListedHolders = 100, 1000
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

func (s *Server) addJob(ctx context.Context, x *exchange) (err error) {
	op := kv.Op{Kind: kv.OpEnqueue, Key: x.pathName()}
	op.ContentType, _, err = singleHeader(x.r.Header, "Content-Type")
	if err != nil {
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
func (x *exchange) asHolder(ctx context.Context, txn func(kv.Job) kv.Txn) error {
	job, err := x.job("id", "fence")
	if err != nil {
		return err
	}
	t := txn(job)
	t.Once = x.once(nil)
	res, err := x.session.Txn(ctx, t)
	if err == nil && !res.Succeeded {
		return kv.LostJob(job)
	}
	return x.writeDone(err)
}

func (s *Server) finishJob(ctx context.Context, x *exchange) error {
	return x.asHolder(ctx, func(j kv.Job) kv.Txn { return j.Finish() })
}

func (s *Server) releaseJob(ctx context.Context, x *exchange) error {
	return x.asHolder(ctx, queues.Release)
}

func (s *Server) extendJob(ctx context.Context, x *exchange) error {
	ttl, err := x.params.duration("ttl", kv.MinTTL, kv.MaxTTL, defaultJobTTL)
	if err != nil {
		return err
	}
	return x.asHolder(ctx, func(j kv.Job) kv.Txn { return queues.Extend(j, ttl) })
}

func (s *Server) retryJob(ctx context.Context, x *exchange) error {
	job, err := x.job("id")
	if err != nil {
		return err
	}
	return x.writeDone(queues.Retry(ctx, x.session, job, x.once(nil)))
}
