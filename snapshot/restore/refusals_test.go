package restore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/snapshot/restore/remote"
	"github.com/settkv/sett/test/check"
)

// busy is a running etcd whose clients call write after the first reading.
type busy struct {
	restore.Source
	restore.Live
	write func()
}

func (b *busy) Read(ctx context.Context, use func(kv.Backup) error) error {
	err := b.Source.Read(ctx, use)
	b.write()
	return err
}

func TestImportOfRunningEtcd(t *testing.T) {
	t.Parallel()
	part := restore.Options{Prefix: "shop/", AllowOpen: true}
	move := restore.Move()
	move.OnlyIfEmpty = false
	forced := move
	forced.Force = true
	for name, c := range map[string]struct {
		options           restore.Options
		writes, err, keys string
	}{
		"idle":                  {move, "", "<nil>", "shop/a=new"},
		"with a writer":         {move, "shop/a", "nothing was changed: etcd went on", oldKeys},
		"forced":                {forced, "shop/a", "<nil>", "shop/a=new"},
		"writer in the prefix":  {part, "shop/b", "stop", ""},
		"writer elsewhere":      {part, "other", "<nil>", "shop/a=new"},
		"prefix of a protected": {restore.Options{Prefix: "shop/"}, "", "--keys-only", oldKeys},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			origin, writer := startOrigin(t, "")
			put(t, writer, "new", "shop/a", "shop/a", "shop/a", "shop/a")
			n, cl := startUsed(t)
			src := sample{live: &etcd.Config{
				Endpoints: []string{origin.EtcdAddr()}, User: kv.Root, Password: password, Timeout: time.Minute,
				WithoutUsers: c.options.Setup == restore.KeysOnly,
			}}.open(t, c.options, cl)
			writes := 0
			from := &busy{src, src.(restore.Live), func() {
				writes++
				put(t, writer, fmt.Sprint(writes), strings.Fields(c.writes)...)
			}}
			to := remote.Cluster{Client: cl, Report: new(silent), Dial: func(token string) (*client.Client, error) {
				return dial(t, n, token), nil
			}}
			_, err := (&restore.Job{Source: from, Destination: to, Options: c.options, Report: to.Report}).Do(t.Context())
			if keys := stateOf(t, n).keys; !strings.Contains(fmt.Sprint(err), c.err) || c.keys != "" && keys != c.keys {
				t.Errorf("got %v and %q, want %q and %q", err, keys, c.err, c.keys)
			}
		})
	}
}

func TestUploadDoesNotOpenProtectedData(t *testing.T) {
	t.Parallel()
	ctx, token := t.Context(), client.NewToken()
	origin, open := startUsed(t)
	admin := dial(t, origin, token)
	save := func(cl *client.Client, since kv.Revision) []byte {
		r, err := cl.Backup(ctx, kv.BackupQuery{Since: since})
		check.Must(t, err)
		defer r.Close()
		file, err := io.ReadAll(r)
		check.Must(t, err)
		return file
	}
	base := put(t, open, "public", "shop/a")
	chain := save(open, 0)
	check.Must(t, admin.EnableAuth(ctx, token))
	put(t, admin, "secret", "shop/a")
	chain = append(chain, save(admin, base)...)
	for name, file := range map[string][]byte{"full": save(admin, 0), "only the last file": chain} {
		n, cl := startUsed(t)
		_, err := cl.Restore(ctx, bytes.NewReader(file))
		if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "KeysOnly") || stateOf(t, n).keys != oldKeys {
			t.Errorf("%s: got %v and %+v", name, err, stateOf(t, n))
		}
		_, err = cl.RestoreWith(ctx, bytes.NewReader(file), client.RestoreOptions{KeysOnly: true})
		check.Must(t, err)
		_, err = admin.Restore(ctx, bytes.NewReader(file))
		check.Must(t, err)
	}
}
