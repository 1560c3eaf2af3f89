package etcdapi_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

func TestQuotaRejectsPutsUntilHistoryIsCompacted(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(_ *config.Config, o *node.Options) { o.Etcd.Limits.QuotaBytes = 10_500 })
	ctx, w := withinAMinute(t), newWeb(t, n)
	put := func() error { _, err := c.Put(ctx, "a", strings.Repeat("v", 3000)); return err }
	wantAlarms := func(want int) {
		t.Helper()
		if r, err := c.AlarmList(ctx); err != nil || len(r.Alarms) != want {
			t.Fatalf("alarms: %v, %v; want %d", r, err, want)
		}
	}
	if err := errors.Join(put(), put(), put()); err != nil {
		t.Fatal(err)
	}
	wantAlarms(0)
	if err := put(); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("a put beyond the quota: %v", err)
	}
	wantAlarms(1)
	w.want("GET /health", "", 503, "NOSPACE")
	w.want("GET /v1/status", "", 200, "has reached --quota-backend-bytes")
	w.want("GET /health?exclude=NOSPACE", "", 200, "true")
	if r, err := c.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil || len(r.Alarms) != 1 {
		t.Fatalf("disarm: %v, %v", r, err)
	}
	wantAlarms(0)
	if err := put(); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("a put after the disarm: %v", err)
	}
	deleted, err := c.Delete(ctx, "a")
	if err != nil {
		t.Fatal(err)
	}
	_, compactErr := c.Compact(ctx, deleted.Header.Revision)
	_, err = c.Defragment(ctx, n.EtcdAddr())
	if err := errors.Join(compactErr, err, put()); err != nil {
		t.Fatal(err)
	}
	wantAlarms(1)
	w.want("GET /health", "", 200, "true")

	requireTokens(t, n)
	_, err = connect(t, n, withPassword).AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: deleted.Header.MemberId, Alarm: pb.AlarmType_NOSPACE})
	if !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a disarm without the permission: %v", err)
	}
}

func TestEtcdsLimitsOnOneRequest(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(_ *config.Config, o *node.Options) { o.Etcd.Limits.TxnOps, o.Etcd.Limits.WriteBytes = 3, 256 })
	gets := func(n int) []clientv3.Op { return slices.Repeat([]clientv3.Op{clientv3.OpGet("a")}, n) }
	nested := func(n int) []clientv3.Op { return []clientv3.Op{clientv3.OpTxn(nil, gets(n), nil)} }
	for name, tt := range map[string]struct {
		op   clientv3.Op
		want error
	}{
		"full branches":     {clientv3.OpTxn(nil, gets(3), gets(3)), nil},
		"long branch":       {clientv3.OpTxn(nil, nil, gets(4)), rpctypes.ErrTooManyOps},
		"nested, fits":      {clientv3.OpTxn(nil, nested(2), nil), nil},
		"nested, too long":  {clientv3.OpTxn(nil, nested(3), nil), rpctypes.ErrTooManyOps},
		"small put":         {clientv3.OpPut("a", strings.Repeat("v", 200)), nil},
		"big put":           {clientv3.OpPut("a", strings.Repeat("v", 300)), rpctypes.ErrRequestTooLarge},
		"get of a long key": {clientv3.OpGet(strings.Repeat("k", 300)), nil},
	} {
		if _, err := c.Do(withinAMinute(t), tt.op); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", name, err, tt.want)
		}
	}
}
