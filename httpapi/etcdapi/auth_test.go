package etcdapi_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

const readWrite = clientv3.PermissionType(clientv3.PermReadWrite)

// errorOf returns a call's error without its response.
func errorOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func as(user string) func(*clientv3.Config) {
	return func(c *clientv3.Config) { c.Username, c.Password = user, "password of "+user }
}

func quickHashes(_ *config.Config, o *node.Options) { o.Login.Cost = 4 }

// addUsers enables authentication. Each user besides root may use the keys below its name, through a role of that name.
func addUsers(t *testing.T, c *clientv3.Client, users ...string) {
	t.Helper()
	ctx := withinAMinute(t)
	for _, name := range append(users, "root") {
		wantError(t, errorOf(c.UserAdd(ctx, name, "password of "+name)), nil)
		if name != "root" {
			wantError(t, errorOf(c.RoleAdd(ctx, name)), nil)
			wantError(t, errorOf(c.RoleGrantPermission(ctx, name, name+"/", name+"0", readWrite)), nil)
		}
		wantError(t, errorOf(c.UserGrantRole(ctx, name, name)), nil)
	}
	wantError(t, errorOf(c.AuthEnable(ctx)), nil)
}

func TestUsersAndRoles(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	n, anonymous := start(t, quickHashes, func(c *config.Config, _ *node.Options) { c.AuditLog = audit })
	ctx := withinAMinute(t)
	wantError(t, errorOf(anonymous.AuthEnable(ctx)), rpctypes.ErrRootUserNotExist)
	addUsers(t, anonymous, "a@b", "other")
	root, app := connect(t, n, as("root")), connect(t, n, as("a@b"))
	wantPut(t, anonymous, "a@b/k", rpctypes.ErrUserEmpty)
	wantPut(t, app, "a@b/k", nil)
	wantPut(t, app, "other/k", rpctypes.ErrPermissionDenied)
	wantError(t, errorOf(app.UserGet(ctx, "a@b")), nil)
	wantError(t, errorOf(app.RoleGet(ctx, "a@b")), nil)
	for _, err := range []error{
		errorOf(app.UserGet(ctx, "root")), errorOf(app.RoleGet(ctx, "other")), errorOf(app.UserGrantRole(ctx, "a@b", "root")),
		errorOf(app.AuthDisable(ctx)), errorOf(app.Defragment(ctx, n.EtcdAddr())),
	} {
		wantError(t, err, rpctypes.ErrPermissionDenied)
	}
	wantError(t, errorOf(root.UserDelete(ctx, "root")), rpctypes.ErrInvalidAuthMgmt)
	wantError(t, errorOf(root.UserGrantRole(ctx, "a@b", "other")), nil)
	wantPut(t, app, "other/k", nil)
	wantError(t, errorOf(root.RoleDelete(ctx, "other")), nil)
	wantPut(t, app, "other/k", rpctypes.ErrPermissionDenied)
	wantError(t, errorOf(root.AuthDisable(ctx)), nil)
	wantPut(t, anonymous, "other/k", nil)
	wantPut(t, app, "other/k", nil)

	log, err := os.ReadFile(audit)
	if err != nil || regexp.MustCompile(`password of|\$2a`).Match(log) {
		t.Fatalf("the audit log is unreadable (%v), or has a secret:\n%s", err, log)
	}
	for _, line := range []string{
		`AuthDisable.*"outcome":"refused".*"token":"a@b"`, `AuthDisable.*"outcome":"done".*"token":"root"`, `UserGrantRole","target":"a@b".*"policy":"other"`,
	} {
		if !regexp.MustCompile(line).Match(log) {
			t.Errorf("no line matches %s in\n%s", line, log)
		}
	}
}

func TestLoginEndsWithPasswordOrUser(t *testing.T) {
	t.Parallel()
	n, c := start(t, quickHashes)
	addUsers(t, c, "a", "b")
	ctx, root, w := withinAMinute(t), connect(t, n, as("root")), newWeb(t, n)
	for user, end := range map[string]func() error{
		"a": func() error { return errorOf(root.UserChangePassword(ctx, "a", "password of a")) },
		"b": func() error {
			return errors.Join(errorOf(root.UserDelete(ctx, "b")), errorOf(root.UserAdd(ctx, "b", "password of b")))
		},
	} {
		wantError(t, errorOf(c.Authenticate(ctx, user, "password of root")), rpctypes.ErrAuthFailed)
		login, err := c.Authenticate(ctx, user, "password of "+user)
		wantError(t, err, nil)
		w.want("POST /v3/cluster/member/list", "{}", 200, "members", "Authorization", login.Token)
		wantError(t, end(), nil)
		w.want("POST /v3/cluster/member/list", "{}", 401, "invalid auth token", "Authorization", login.Token)
	}
}

func TestConcurrentGrantsAllHold(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx := withinAMinute(t)
	wantError(t, errors.Join(errorOf(c.RoleAdd(ctx, "r")), errorOf(c.UserAddWithOptions(ctx, "u", "", &clientv3.UserAddOptions{NoPassword: true}))), nil)
	var grants sync.WaitGroup
	for i := range 20 {
		grants.Go(func() {
			name := fmt.Sprint(i)
			if err := errors.Join(errorOf(c.RoleGrantPermission(ctx, "r", name, "", readWrite)), errorOf(c.RoleAdd(ctx, name)), errorOf(c.UserGrantRole(ctx, "u", name))); err != nil {
				t.Error(err)
			}
		})
	}
	grants.Wait()
	role, err1 := c.RoleGet(ctx, "r")
	user, err2 := c.UserGet(ctx, "u")
	if err1 != nil || err2 != nil || len(role.Perm) != 20 || len(user.Roles) != 20 {
		t.Error(role, user, err1, err2)
	}
}

func TestUsersShareLeasesByTheirKeys(t *testing.T) {
	t.Parallel()
	n, c := start(t, quickHashes)
	requireTokens(t, n)
	addUsers(t, connect(t, n, func(c *clientv3.Config) { c.Username, c.Password = "x", "sett_admin" }), "a", "b")
	ctx, a, b := withinAMinute(t), connect(t, n, as("a")), connect(t, n, as("b"))
	wantPut(t, c, "a/k", rpctypes.ErrUserEmpty)
	lease, err := a.Grant(ctx, 600)
	wantError(t, err, nil)
	wantError(t, errorOf(b.KeepAliveOnce(ctx, lease.ID)), nil)
	wantError(t, errorOf(a.Put(ctx, "a/k", "", clientv3.WithLease(lease.ID))), nil)
	wantError(t, errorOf(b.TimeToLive(ctx, lease.ID)), nil)
	ofToken, err := connect(t, n, withPassword).Grant(ctx, 600)
	wantError(t, err, nil)
	for _, err := range []error{
		errorOf(b.KeepAliveOnce(ctx, lease.ID)), errorOf(b.Put(ctx, "b/k", "", clientv3.WithLease(lease.ID))), errorOf(b.Revoke(ctx, lease.ID)),
		errorOf(b.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())), errorOf(b.Leases(ctx)), errorOf(b.Revoke(ctx, ofToken.ID)),
	} {
		wantError(t, err, rpctypes.ErrPermissionDenied)
	}
	wantError(t, errorOf(a.Revoke(ctx, lease.ID)), nil)
}

func TestLeaseOutlivesItsUser(t *testing.T) {
	t.Parallel()
	n, c := start(t, quickHashes)
	addUsers(t, c, "a", "b")
	ctx, root := withinAMinute(t), connect(t, n, as("root"))
	a, b := connect(t, n, as("a")), connect(t, n, as("b"))
	lease, err := a.Grant(ctx, 600)
	wantError(t, err, nil)
	wantError(t, errorOf(a.Put(ctx, "a/k", "", clientv3.WithLease(lease.ID))), nil)
	wantError(t, errorOf(root.UserDelete(ctx, "a")), nil)
	wantError(t, errorOf(b.KeepAliveOnce(ctx, lease.ID)), rpctypes.ErrPermissionDenied)
	wantError(t, errorOf(b.Revoke(ctx, lease.ID)), rpctypes.ErrPermissionDenied)
	wantError(t, errorOf(root.UserGrantRole(ctx, "b", "a")), nil)
	wantError(t, errorOf(b.KeepAliveOnce(ctx, lease.ID)), nil)
	wantError(t, errorOf(b.Put(ctx, "b/k", "", clientv3.WithLease(lease.ID))), nil)
	wantError(t, errorOf(b.Revoke(ctx, lease.ID)), nil)
}

func TestRootPasswordClosesANewCluster(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(_ *config.Config, o *node.Options) { o.Login.RootPassword = "password of root" })
	wantPut(t, c, "k", rpctypes.ErrUserEmpty)
	wantPut(t, connect(t, n, as("root")), "k", nil)
}

// lineWriter sends each line of a log that contains a text.
type lineWriter struct {
	text  string
	lines chan string
}

func (w lineWriter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.lines <- string(line)
	}
	return len(line), nil
}

func TestChangedRootPasswordIsLogged(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), lineWriter{"ETCD_ROOT_PASSWORD", make(chan string, 10)}
	for _, password := range []string{"first", "first", "second"} {
		n, err := testnode.Open(dir, quickHashes, func(_ *config.Config, o *node.Options) {
			o.Login.RootPassword, o.Logger = password, slog.New(slog.NewTextHandler(log, nil))
		})
		wantError(t, err, nil)
		_, err = n.Replica().Login(withinAMinute(t), "", "root", "first")
		if password == "second" {
			select {
			case <-log.lines:
			case <-withinAMinute(t).Done():
				t.Error("the changed password was ignored silently")
			}
		}
		wantError(t, errors.Join(err, n.Shutdown(withinAMinute(t))), nil)
		if len(log.lines) > 0 {
			t.Errorf("with the password %s: %s", password, <-log.lines)
		}
	}
}

func TestFailedLoginsHaveOneError(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, c := start(t, quickHashes)
	requireTokens(t, n)
	addUsers(t, connect(t, n, func(c *clientv3.Config) { c.Username, c.Password = "x", "sett_admin" }))
	changeAccess(t, n, kv.AccessChange{SetToken: new(kv.NewUser("certified", ""))})
	ctx, w := withinAMinute(t), newWeb(t, n)
	for _, l := range [][2]string{{"root", "wrong"}, {"root", ""}, {"root", strings.Repeat("x", 100)}, {"", ""}, {"nobody", "x"}, {"certified", "x"}, {"shop", "x"}} {
		wantError(t, errorOf(c.Authenticate(ctx, l[0], l[1])), rpctypes.ErrAuthFailed)
		w.want("POST /v3/auth/authenticate", fmt.Sprintf(`{"name":%q,"password":%q}`, l[0], l[1]), 400, rpctypes.ErrAuthFailed.Error(), "Authorization", "expired")
	}
}

func nativeClient(t *testing.T, n *node.Node, token string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{"http://" + n.EtcdAddr()}, Token: token})
	wantError(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestUsersMoveToAnotherCluster(t *testing.T) {
	t.Parallel()
	const user = "spiffe://shop/a b"
	from, c := start(t, quickHashes)
	addUsers(t, c, user)
	ctx, to := withinAMinute(t), startNode(t)
	login, err := c.Authenticate(ctx, "root", "password of root")
	wantError(t, err, nil)
	state, err := nativeClient(t, from, login.Token).AccessState(ctx)
	wantError(t, err, nil)
	exported, lost := etcdfile.AuthFromSett(state)
	changes, err := etcdfile.AuthToSett(exported)
	if err != nil || lost != nil {
		t.Fatal(lost, err)
	}
	admin := nativeClient(t, to, "")
	for range 2 {
		for _, change := range changes {
			wantError(t, admin.ChangeAccess(ctx, change), nil)
		}
		login, err = connect(t, to).Authenticate(ctx, "root", "password of root")
		wantError(t, err, nil)
		admin = nativeClient(t, to, login.Token)
	}
	wantError(t, admin.RotateToken(ctx, user, "sett_user"), nil)
	wantPut(t, connect(t, to, as(user)), user+"/k", nil)
	id, err := nativeClient(t, to, "sett_user").WhoAmI(ctx)
	if err != nil || id.Name != user || !id.Policy.Allows(user+"/k", kv.PermissionWatch) || id.Policy.Allows("k", kv.PermissionRead) {
		t.Error(id, err)
	}
	tokens, err := admin.Tokens(ctx)
	if err != nil || len(tokens) != 2 || !tokens[0].User || tokens[0].Password != "" {
		t.Error(tokens, err)
	}
}

func TestGrantDoesNotSeemToNarrowAPrefix(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	ctx := withinAMinute(t)
	own, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr()}})
	wantError(t, err, nil)
	defer own.Close()
	rule := kv.Rule{Prefix: "shop/", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite}}
	wantError(t, own.PutPolicy(ctx, kv.Policy{Name: "shop", Rules: []kv.Rule{rule}}), nil)
	readOnly := clientv3.PermissionType(clientv3.PermRead)
	_, err = c.RoleGrantPermission(ctx, "shop", "shop/", "shop0", readOnly)
	if err == nil || !strings.Contains(err.Error(), "sett policy put") {
		t.Errorf("a grant that takes nothing away: %v", err)
	}
	wantError(t, errorOf(c.RoleGrantPermission(ctx, "shop", "other/", "other0", readOnly)), nil)
	wantError(t, errorOf(c.RoleGrantPermission(ctx, "shop", "shop/", "shop0", readWrite)), nil)
}
