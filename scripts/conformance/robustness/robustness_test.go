package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// revisions is the length of a history.
const revisions = 400

func TestModel(t *testing.T) {
	for name, mix := range mixes {
		t.Run(name, func(t *testing.T) {
			c := rig.Start(t, 3)
			h, err := record(t.Context(), c.Endpoints, mix, func() error {
				rig.Await(t, "enough writes", func(ctx context.Context) error {
					r, err := c.Client.Get(ctx, "any")
					if err == nil && r.Header.Revision < revisions {
						err = fmt.Errorf("the revision is %d", r.Header.Revision)
					}
					return err
				})
				return nil
			})
			rig.Must(t, err)
			mustPass(t, h)

			t.Run("a watch that skips a revision is rejected", func(t *testing.T) {
				mustFail(t, withoutEvent(h), "watch:")
			})
			t.Run("a lost write is rejected", func(t *testing.T) {
				shorter := *h
				shorter.Changes = h.Changes[:revisions/2]
				mustFail(t, &shorter, "lost write:")
			})
			t.Run("a stale read is rejected", func(t *testing.T) {
				mustFail(t, withResponses(h, func(q model.EtcdRequest, r *model.MaybeEtcdResponse) {
					if q.IsRead() && r.Revision >= revisions/10 {
						r.Revision = 1
					}
				}), "linearization:")
			})
			t.Run("lost responses of writes are accepted", func(t *testing.T) {
				if v := mustPass(t, withResponses(h, func(q model.EtcdRequest, r *model.MaybeEtcdResponse) {
					// A client that has lost the response to a grant does not use the lease.
					if !q.IsRead() && q.Type != model.LeaseGrant && r.Revision > 0 && r.Revision%20 == 0 {
						*r = model.MaybeEtcdResponse{Error: "timeout"}
					}
				})); v.Unanswered == 0 {
					t.Error("no write was found to have taken effect")
				}
			})
		})
	}
}

func mustPass(t *testing.T, h *history) verdict {
	t.Helper()
	v, err := h.check(3 * time.Minute)
	if err != nil || v.Operations == 0 || v.Events == 0 {
		t.Fatalf("got %+v, %v", v, err)
	}
	return v
}

func mustFail(t *testing.T, h *history, want string) {
	t.Helper()
	if v, err := h.check(3 * time.Minute); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Fatalf("got %+v, %v; want an error that starts with %q", v, err, want)
	}
}

// withResponses returns a copy of h with changed responses. Each operation gets a client of its own, because the model
// allows a client no request after a failed write.
func withResponses(h *history, change func(model.EtcdRequest, *model.MaybeEtcdResponse)) *history {
	changed, id := *h, 0
	changed.Reports = slices.Clone(h.Reports)
	for i, r := range h.Reports {
		changed.Reports[i].KeyValue = nil
		for _, op := range r.KeyValue {
			request, response := parts(op)
			change(request, &response)
			id++
			op = porcupine.Operation{ClientId: id, Input: request, Call: op.Call, Output: response, Return: op.Return}
			changed.Reports[i].KeyValue = append(changed.Reports[i].KeyValue, op)
		}
	}
	return &changed
}

// withoutEvent returns a copy of h in which the watches lack the events of one revision.
func withoutEvent(h *history) *history {
	changed := *h
	changed.Reports = slices.Clone(h.Reports)
	for i, r := range h.Reports {
		changed.Reports[i].Watch = slices.Clone(r.Watch)
		for j, w := range r.Watch {
			responses := slices.Clone(w.Responses)
			for k := range responses {
				skipped := func(e model.WatchEvent) bool { return e.Revision == revisions/2 }
				responses[k].Events = slices.DeleteFunc(slices.Clone(responses[k].Events), skipped)
			}
			changed.Reports[i].Watch[j].Responses = responses
		}
	}
	return &changed
}
