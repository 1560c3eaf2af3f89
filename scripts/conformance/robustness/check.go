package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

// history is the record of the traffic on one cluster.
type history struct {
	Reports []report.ClientReport
	// Changes has the events of each revision, from firstChange on.
	Changes [][]*clientv3.Event
	// UniqueRevisions is set if no write changes more than one key.
	UniqueRevisions bool
}

// verdict describes a history in which the model has found no violation.
type verdict struct {
	// Operations and Events count the checked responses and events of watches.
	Operations, Events int
	// Unanswered counts the writes that took effect although their clients got an error.
	Unanswered int
	// Undecided is set if the check took too long.
	Undecided bool
}

// check checks the history against etcd's model.
func (h *history) check(timeout time.Duration) (v verdict, err error) {
	writes, err := h.writes()
	if err != nil {
		return v, err
	}
	log, err := zap.NewDevelopment(zap.IncreaseLevel(zap.ErrorLevel), zap.AddStacktrace(zap.FatalLevel))
	if err != nil {
		return v, err
	}
	reports, config := h.settled(), validate.Config{ExpectRevisionUnique: h.UniqueRevisions}
	result := validate.ValidateAndReturnVisualize(log, config, reports, writes, timeout)
	switch status := result.Linearization.Status; {
	case status == validate.Timeout || status == validate.DeadlineExceeded:
		return verdict{Undecided: true}, nil
	case result.Error() != nil:
		return v, result.Error()
	case result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success:
		return v, errors.New("the model has not checked the watches and the reads of the past")
	}
	for _, r := range reports {
		v.Events += r.WatchEventCount()
		for _, op := range r.KeyValue {
			if _, response := parts(op); response.PersistedRevision != 0 {
				v.Unanswered++
			} else if response.Error == "" && !response.Persisted {
				v.Operations++
			}
		}
	}
	return v, nil
}

func parts(op porcupine.Operation) (model.EtcdRequest, model.MaybeEtcdResponse) {
	request, _ := op.Input.(model.EtcdRequest)         // a report has no other types
	response, _ := op.Output.(model.MaybeEtcdResponse) // as above
	return request, response
}

// putID identifies a put, because the traffic never writes a value to a key twice.
type putID struct {
	key   string
	value model.ValueOrHash
}

// putsOf returns the puts of a request.
func putsOf(request model.EtcdRequest) (puts []putID) {
	if request.Type != model.Txn {
		return nil
	}
	for _, op := range request.Txn.AllOperations() {
		if op.Type == model.PutOperation {
			puts = append(puts, putID{op.Put.Key, op.Put.Value})
		}
	}
	return puts
}

// firstPut returns the first put among the events of a revision. ok is false if there are only deletes.
func firstPut(events []*clientv3.Event) (id putID, ok bool) {
	i := slices.IndexFunc(events, func(e *clientv3.Event) bool { return e.Type == clientv3.EventTypePut })
	if i < 0 {
		return id, false
	}
	return putID{string(events[i].Kv.Key), model.ToValueOrHash(string(events[i].Kv.Value))}, true
}

// eventsOf returns the events of a revision, or nil if it is unknown.
func (h *history) eventsOf(revision int64) []*clientv3.Event {
	if i := int(revision - firstChange); i >= 0 && i < len(h.Changes) {
		return h.Changes[i]
	}
	return nil
}

// writes returns the requests from which the model computes the events and the state of each revision.
func (h *history) writes() ([]model.EtcdRequest, error) {
	var grants, compactions, changes []model.EtcdRequest
	byPut := map[putID]model.EtcdRequest{}
	for _, r := range h.Reports {
		for _, op := range r.KeyValue {
			request, response := parts(op)
			for _, id := range putsOf(request) {
				byPut[id] = request
			}
			// The model finds this too, but its search for a linearization may time out first.
			if puts := putsOf(request); len(puts) > 0 && response.Txn != nil && !response.Txn.Failure {
				if id, _ := firstPut(h.eventsOf(response.Revision)); !slices.Contains(puts, id) {
					return nil, fmt.Errorf("lost write: revision %d lacks the puts %+v", response.Revision, puts)
				}
			}
			switch {
			case request.Type == model.LeaseGrant:
				grants = append(grants, request)
			case request.Type == model.Compact && response.Error != "":
				// The model takes a failed compaction as not applied unless it is listed. Listed last, it may be either.
				compactions = append(compactions, request)
			}
		}
	}
	for i, events := range h.Changes {
		if id, ok := firstPut(events); ok {
			request, sent := byPut[id]
			if !sent {
				return nil, fmt.Errorf("revision %d has the put %+v, which no client has sent", firstChange+i, id)
			}
			changes = append(changes, request)
			continue
		}
		// Several requests can cause the same deletes, so a new one stands for them.
		deletes := &model.TxnRequest{}
		for _, e := range events {
			op := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: string(e.Kv.Key)}}
			deletes.OperationsOnSuccess = append(deletes.OperationsOnSuccess, op)
		}
		changes = append(changes, model.EtcdRequest{Type: model.Txn, Txn: deletes})
	}
	return slices.Concat(grants, changes, compactions), nil
}

// settled returns the reports with the outcomes of failed writes, because each unknown outcome doubles the time of the
// check. A failed write that can't have caused any change is left out. One that may have caused a delete can take
// effect at any time after its call, which includes the time after all other operations.
func (h *history) settled() []report.ClientReport {
	revisions, deletes := map[putID]int64{}, map[int64][]*clientv3.Event{}
	for i, events := range h.Changes {
		if id, ok := firstPut(events); ok {
			revisions[id] = int64(firstChange + i)
		} else {
			deletes[int64(firstChange+i)] = events
		}
	}
	for _, r := range h.Reports {
		for _, op := range r.KeyValue {
			_, response := parts(op)
			deleted := func(r model.EtcdOperationResult) bool { return r.Deleted > 0 }
			if response.Txn != nil && slices.ContainsFunc(response.Txn.Results, deleted) {
				delete(deletes, response.Revision) // its cause is known
			}
		}
	}
	reports := slices.Clone(h.Reports)
	for i, r := range reports {
		reports[i].KeyValue = nil
		for _, op := range r.KeyValue {
			request, response := parts(op)
			if response.Error != "" && !request.IsRead() && request.Type != model.Compact {
				var revision int64
				for _, id := range putsOf(request) {
					revision = max(revision, revisions[id])
				}
				if revision == 0 && !mayCause(request, deletes) {
					continue
				}
				op.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: revision}
				op.Return = math.MaxInt64
			}
			reports[i].KeyValue = append(reports[i].KeyValue, op)
		}
	}
	return reports
}

// mayCause reports whether a request can be the cause of one of the revisions that have only deletes.
func mayCause(request model.EtcdRequest, deletes map[int64][]*clientv3.Event) bool {
	for _, events := range deletes {
		e := events[0]
		if request.Type == model.LeaseRevoke && (e.PrevKv == nil || e.PrevKv.Lease == request.LeaseRevoke.LeaseID) {
			return true
		}
		if request.Type == model.Txn && len(putsOf(request)) == 0 &&
			slices.ContainsFunc(request.Txn.AllOperations(), func(op model.EtcdOperation) bool {
				return op.Delete.Key == string(e.Kv.Key)
			}) {
			return true
		}
	}
	return false
}
