package etcdapi

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestNoMemberListOutsideACluster(t *testing.T) {
	if list, err := (adminService{}).memberList(nil); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("got %v, %v", list, err)
	}
}
