package etcdapi

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/kv"
)

type outsideStore struct{ Store }

func (outsideStore) Cluster(context.Context) kv.ClusterInfo { return kv.ClusterInfo{} }

func TestNoMemberListOutsideACluster(t *testing.T) {
	a := adminService{Server: &Server{cfg: Config{Store: outsideStore{}}}}
	if list, err := a.MemberList(t.Context(), nil); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("got %v, %v", list, err)
	}
}
