// Package robustness checks histories against the model of etcd's robustness tests: linearizability, watches, and reads of the past.
package robustness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/time/rate"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// revisions is the length of a history.
const revisions = 600

func TestModel(t *testing.T) {
	// The order of the writes is taken from the history, so none may time out.
	traffic.RequestTimeout = time.Minute
	for name, mix := range map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes} {
		t.Run(name, func(t *testing.T) {
			reports := record(t, rig.Start(t, 3), mix)
			log, cfg := zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel)), validate.Config{ExpectRevisionUnique: mix.ExpectUniqueRevision()}
			result := validate.ValidateAndReturnVisualize(log, cfg, reports, nil, 3*time.Minute)
			rig.Must(t, result.Error())

			order := slices.MaxFunc(result.Linearization.Info.PartialLinearizationsOperations()[0], func(a, b []porcupine.Operation) int { return cmp.Compare(len(a), len(b)) })
			var writes []model.EtcdRequest
			for _, op := range order {
				if request := op.Input.(model.EtcdRequest); !request.IsRead() {
					writes = append(writes, request)
				}
			}
			result = validate.ValidateAndReturnVisualize(log, cfg, reports, writes, 3*time.Minute)
			if rig.Must(t, result.Error()); result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success {
				t.Errorf("not everything was checked: watches %q, reads of the past %q", result.Watch, result.Serializable)
			}
		})
	}
}

// record runs reads, writes, watches and compactions on every member.
func record(t *testing.T, c *rig.Cluster, mix traffic.Traffic) []report.ClientReport {
	ctx, quiet, clients := t.Context(), zap.NewNop(), client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	rig.Must(t, traffic.CheckEmptyDatabaseAtStart(ctx, quiet, c.Endpoints, clients))

	last, followed := make(chan int64, 1), make(chan error, 1)
	go func() {
		followed <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{Lg: quiet, Endpoints: c.Endpoints, MaxRevisionChan: last, ClientSet: clients})
	}()
	var wg sync.WaitGroup
	load, finish := traffic.KeyValueHigh, make(chan struct{})
	pace, keys, objects := rate.NewLimiter(rate.Limit(load.MaximalQPS), load.BurstableQPS), traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	rig.Must(t, traffic.SimulateKeyValueTraffic(ctx, &wg, &load, c.Endpoints, clients, mix, traffic.RunTrafficLoopParam{
		QPSLimiter: pace, IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: keys, Storage: objects, Finish: finish,
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(load.MaxNonUniqueRequestConcurrency),
	}))
	rig.Must(t, traffic.SimulateWatchTraffic(ctx, &wg, &traffic.WatchDefault, c.Endpoints, clients, mix, traffic.RunWatchLoopParam{
		Config: traffic.WatchDefault, QPSLimiter: pace, KeyStore: keys, Storage: objects, Finish: finish, Logger: quiet,
	}))
	rig.Must(t, traffic.SimulateCompactionTraffic(ctx, &wg, &traffic.CompactionDefault, c.Endpoints, clients, mix,
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish}))
	rig.Await(t, "enough writes", func(ctx context.Context) error {
		r, err := c.Client.Get(ctx, "end")
		if err == nil && r.Header.Revision < revisions {
			err = fmt.Errorf("the revision is %d", r.Header.Revision)
		}
		return err
	})
	close(finish)
	wg.Wait()

	closer, err := clients.NewClient(c.Endpoints)
	rig.Must(t, err)
	end, err := closer.Put(ctx, "end", "")
	rig.Must(t, err)
	last <- end.Header.Revision
	rig.Must(t, <-followed)
	return clients.Reports()
}
