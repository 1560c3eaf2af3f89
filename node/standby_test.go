package node_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

func asSource(n *node.Node) kv.StandbySource {
	return kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{"http://" + n.HTTPAddr()}, Token: "admin"}
}

func awaitMetrics(ctx context.Context, t *testing.T, n *node.Node, lines ...string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+"/metrics", nil)
	check.Must(t, err)
	req.Header.Set("Authorization", "Bearer admin")
	for len(lines) > 0 {
		res, err := http.DefaultClient.Do(req)
		check.Must(t, err)
		text, err := io.ReadAll(res.Body)
		check.Must(t, err, res.Body.Close())
		if strings.Contains(string(text), "\nsett_standby_"+lines[0]) {
			lines = lines[1:]
		} else if !wait.For(ctx, 10*time.Millisecond) {
			t.Fatalf("no metric %s; status %+v", lines[0], n.Replica().Status().Standby)
		}
	}
}

// altered has another value for the key "secret".
type altered struct{ kv.Backup }

func (altered) SHA256() [sha256.Size]byte { return [sha256.Size]byte{1} }

func (a altered) Entry() *kv.BackupEntry {
	e := *a.Backup.Entry()
	if e.Item.Key == "secret" {
		e.Item.Value = []byte("planted")
	}
	return &e
}

func TestStandbyReportsAPlantedDifference(t *testing.T) {
	long.Test(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	source, standby := testnode.Start(t), testnode.Start(t)
	var w request.Trace
	for _, key := range []string{"secret", "newest"} {
		_, err := source.Replica().Own().Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key}}}, &w)
		check.Must(t, err)
	}
	for name, permission := range map[string]kv.Permission{"admin": kv.PermissionAuth, "ops": kv.PermissionMembers} {
		_, err := source.Replica().Own().ChangeAccess(ctx, kv.AccessChange{
			SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{permission}},
			SetToken:  &kv.Token{Name: name, Policy: name, Hash: kv.HashToken(name)}, Enable: name == "admin",
		}, kv.Idempotency{}, &w)
		check.Must(t, err)
	}
	admin := standby.Replica().Own()
	follow := func() {
		t.Helper()
		_, err := standby.Standby().Follow(ctx, admin, asSource(source), &w)
		check.Must(t, err)
		awaitMetrics(ctx, t, standby, "last_equal_seconds 1", `phase{phase="following"} 1`, "different 0", "warning 0")
	}
	follow()

	store := standby.Replica().StandbyStore()
	rec, _, _ := store.Record()
	keys, err := store.Keys(ctx, "")
	check.Must(t, err)
	defer keys.Close()
	check.Must(t, store.Copy(ctx, rec.Version, altered{keys}))
	back := new(asSource(standby))
	for _, step := range []kv.SwitchStep{kv.SwitchCheck, kv.SwitchDrain} {
		_, err := standby.Standby().Switch(ctx, admin, kv.Switch{Step: step, Back: back}, &w)
		if !strings.Contains(fmt.Sprint(err), `"secret" differs in its value`) {
			t.Fatalf("%s: %v", step, err)
		}
	}
	awaitMetrics(ctx, t, standby, "different 1", "warning 1", "last_equal_seconds 0")

	ops, err := standby.Replica().Session(ctx, "ops")
	check.Must(t, err)
	st, err := standby.Standby().Status(ctx, ops, &w)
	check.Must(t, err)
	if shown := fmt.Sprint(st, st.Comparison, standby.Replica().Status()); strings.Contains(shown, "secret") {
		t.Errorf("a token that may read no key sees %s", shown)
	}
	_, followed := standby.Standby().Follow(ctx, ops, asSource(source), &w)
	_, switched := standby.Standby().Switch(ctx, ops, kv.Switch{Step: kv.SwitchAbort}, &w)
	if !errors.Is(followed, kv.ErrForbidden) || !errors.Is(switched, kv.ErrForbidden) {
		t.Errorf("without the permission auth: %v; %v", followed, switched)
	}

	follow()
	for _, step := range []kv.SwitchStep{kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote} {
		_, err := standby.Standby().Switch(ctx, admin, kv.Switch{Step: step, Back: back}, &w)
		check.Must(t, err)
	}
	awaitMetrics(ctx, t, standby, `phase{phase="following"} 0`, "warning 0", "lag_seconds 0\n")
}

func TestClusterDoesNotFollowItself(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *config.Config, _ *node.Options) { c.EtcdAddr = "127.0.0.1:0" })
	for _, src := range []kv.StandbySource{asSource(n), {Kind: kv.SourceEtcd, Endpoints: []string{n.EtcdAddr()}}} {
		_, err := n.Standby().Follow(t.Context(), n.Replica().Own(), src, &request.Trace{})
		if !strings.Contains(fmt.Sprint(err), "this cluster itself") {
			t.Errorf("as %s: %v", src.Kind, err)
		}
	}
}
