package etcdapi_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestClientsOfAStandbyGetThroughItsSwitch(t *testing.T) {
	long.Test(t)
	t.Parallel()
	ctx := t.Context()
	source, old := start(t)
	standby, c := start(t)
	lease, err := old.Grant(ctx, 600)
	check.Must(t, err)
	admin := standby.Replica().Own()
	at := func(addr string) *kv.StandbySource {
		return &kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{addr}}
	}
	take := func(step kv.SwitchStep) error {
		_, err := standby.Standby().Switch(ctx, admin, kv.Switch{Step: step, Back: at(standby.HTTPAddr())}, new(request.Trace))
		return err
	}
	_, err = standby.Standby().Follow(ctx, admin, *at(source.HTTPAddr()), new(request.Trace))
	check.Must(t, err)
	check.Must(t, blackbox.Await(ctx, "the copy", func(context.Context) error { return take(kv.SwitchCheck) }))

	var header metadata.MD
	keys, put := pb.NewKVClient(c.ActiveConnection()), &pb.PutRequest{Key: []byte("k")}
	_, err = keys.Put(ctx, put, grpc.Header(&header))
	if status.Code(err) != codes.Unavailable || !slices.Contains(header["sett-standby"], "following") {
		t.Errorf("a put at the standby: %v, %v", err, header)
	}
	stale := strings.NewReader(`{"key":"aw==","serializable":true}`)
	resp, err := http.Post("http://"+standby.EtcdAddr()+"/v3/kv/range", "", stale)
	check.Must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Sett-Standby") != "following" {
		t.Errorf("a read through the gateway: %+v", resp)
	}
	renewals, err := c.KeepAlive(ctx, lease.ID)
	check.Must(t, err)
	events := make(chan int, 1)
	go func() { events <- len((<-c.Watch(ctx, "k", clientv3.WithRev(1))).Events) }() // it begins after the promotion

	check.Must(t, take(kv.SwitchDrain))
	written := make(chan error, 1)
	go func() {
		_, err := keys.Put(ctx, put)
		written <- err
	}()
	// This write takes as long as one that the standby would reject at once.
	_, err = old.Put(ctx, "k", "")
	if status.Code(err) != codes.Unavailable {
		t.Errorf("a put at the fenced source: %v", err)
	}
	st, err := old.Status(ctx, source.EtcdAddr())
	if err != nil || len(st.Errors) == 0 {
		t.Errorf("the status of the fenced source: %v, %v", st, err)
	}
	check.Must(t, take(kv.SwitchPromote))
	if err := <-written; err != nil {
		t.Errorf("a put before the promotion: %v", err)
	}
	if n := <-events; n != 1 {
		t.Errorf("the watch has got %d events", n)
	}
	if r := <-renewals; r == nil || r.TTL != lease.TTL {
		t.Errorf("the first renewal: %v", r)
	}
}
