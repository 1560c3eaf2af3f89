package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// scrapeWithAJob adds a dead job to the queue mail, and returns the first metrics that have it.
func scrapeWithAJob(t *testing.T, n *Node) (served []byte) {
	t.Helper()
	dead := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "mail/_dead/a"}}}
	_, err := n.Replica().Own().Txn(t.Context(), dead, &request.Trace{})
	check.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for wait.For(ctx, 10*time.Millisecond) {
		resp, err := http.Get("http://" + n.HTTPAddr() + "/metrics")
		check.Must(t, err)
		served, err = io.ReadAll(resp.Body)
		check.Must(t, err, resp.Body.Close())
		if bytes.Contains(served, []byte(`sett_queue_jobs{queue="mail",state="dead"} 1`)) {
			return served
		}
	}
	t.Fatalf("the metrics lack the dead job:\n%s", served)
	return nil
}

func TestProbeAddrNamesNoQueue(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	scrapeWithAJob(t, n)
	w := httptest.NewRecorder()
	h := promhttp.HandlerFor(n.probes.shown.Load().Metrics, promhttp.HandlerOpts{})
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	got := w.Body.String()
	if strings.Contains(got, "mail") || !strings.Contains(got, `sett_queue_jobs{queue="/_all",state="dead"} 1`) {
		t.Errorf("the metrics are\n%s", got)
	}
}

func TestGaugesOfQueuesAreBoundedAndLoseNoJob(t *testing.T) {
	var queues []kv.QueueStatus
	const pages, page = 3, 150
	for i := range pages * page {
		q := kv.QueueStatus{Name: fmt.Sprint(i), Waiting: 1, OldestAge: time.Duration(i)}
		if i == 7 {
			q.Dead = 1
		}
		queues = append(queues, q)
		if i%page == page-1 {
			queues = boundQueues(queues)
		}
	}
	if len(queues) != gaugedQueues+1 {
		t.Fatalf("%d queues have gauges", len(queues))
	}
	others := queues[gaugedQueues]
	if queues[0].Name != "7" || queues[1].Name != "449" || others.Name != otherQueues ||
		others.Waiting != pages*page-gaugedQueues || others.OldestAge != 350 {
		t.Errorf("the first queues are %+v, and the last is %+v", queues[:2], others)
	}
}

func TestEachQueueHasALabelOfItsOwn(t *testing.T) {
	if raw, quoted := queueLabel("\xff"), queueLabel(`"\xff"`); raw != `"\xff"` || quoted == raw {
		t.Errorf("the labels are %s and %s", raw, quoted)
	}
}
