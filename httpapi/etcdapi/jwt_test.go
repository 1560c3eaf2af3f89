package etcdapi_test

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/etcdfile"
)

func TestAuthRevisionOfEtcdContinuesThereAndBack(t *testing.T) {
	t.Parallel()
	const revision = 500
	keys, err := access.ParseLoginKeys("HS256", []byte("secret"), nil)
	wantError(t, err, nil)
	n := startNode(t, quickHashes, func(_ *config.Config, o *node.Options) { o.Login.Keys = keys })
	root := &authpb.User{Name: []byte(kv.Root), Roles: []string{kv.Root}}
	root.Password = []byte("$2a$04$" + "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")
	changes, err := etcdfile.AuthToSett(etcdfile.Auth{Enabled: true, Revision: revision, Users: []*authpb.User{root}})
	wantError(t, err, nil)
	for _, c := range changes {
		changeAccess(t, n, c)
	}
	call := func(issuedAt uint64, path, body string, status int) {
		t.Helper()
		token, err := access.NewLoginTokens(access.LoginConfig{Keys: keys}).Issue(kv.Token{Name: kv.Root}, issuedAt, time.Now())
		wantError(t, err, nil)
		newWeb(t, n).want("POST /v3/"+path, body, status, "", "Authorization", token)
	}
	call(revision-1, "kv/put", `{"key":"YQ=="}`, 401)
	call(revision, "auth/user/changepw", `{"name":"root","password":"password of root"}`, 200)
	call(revision, "kv/put", `{"key":"YQ=="}`, 401)
	if _, src, err := saveSnapshot(t, connect(t, n, as(kv.Root))); err != nil || src.Auth().Revision <= revision {
		t.Errorf("etcd would accept the old token on the snapshot: %v", err)
	}
}
