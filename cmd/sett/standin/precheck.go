package standin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/cmd/sett/standin/takeover"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// Precheck rehearses the start of the stand-in on the data in a snapshot, and goes on after each error. It opens no
// port, and writes only to the directory for temporary files.
func Precheck(ctx context.Context, snapshot string, start etcdflags.Invocation) *takeover.Findings {
	r := &takeover.Findings{Stops: []string{}, Changes: []string{}}
	var member takeover.Config
	settings := kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound}
	plan, err := etcdflags.Translate(start.Args, start.Environ)
	if errors.Is(err, flag.ErrHelp) || plan != nil && plan.Version {
		plan, err = nil, errors.New("with --help or --version etcd starts no member: remove that flag")
	}
	r.Stop(err)
	if loaded := checkSettings(r, plan, start.Environ); loaded != nil {
		c := &loaded.Config
		node.FitDefaults(loaded)
		r.Changes = append(r.Changes, loaded.Warnings...)
		r.Changes = append(r.Changes, differences(plan, c)...)
		checkCertificates(r, plan, *c)
		member = takeover.Config{Name: c.ID, Dir: c.DataDir, WALDir: plan.WALDir, Alone: plan.Membership.ForceNew}
		settings.MaxKeyBytes, settings.MaxValueBytes = c.MaxKeyBytes, c.MaxValueBytes
		settings.MaxRevisionKeys = c.MaxRevisionKeys
	}
	r.Check(ctx, snapshot, member, settings)
	if member.Dir != "" && takeover.HasFiles(member.Dir) {
		r.FreeBytes, err = dbdir.FreeBytes(member.Dir)
		if !r.Stop(err) && r.FreeBytes < r.NeededBytes {
			r.Stop(fmt.Errorf("the disk of %s lacks about %d MiB of free space", member.Dir, (r.NeededBytes-r.FreeBytes)>>20+1))
		}
	}
	return r
}

// checkSettings loads a plan, which may be nil or partial, without its bad values. It returns nil if that fails.
func checkSettings(r *takeover.Findings, plan *etcdflags.Plan, environ []string) *config.Loaded {
	if plan == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(plan.Settings)) {
		if r.Stop(checkValue(plan, name, environ)) {
			delete(plan.Settings, name)
		}
	}
	loaded, err := LoadPlan(plan, environ)
	if r.Stop(err) && loaded == nil {
		r.Changes = append(r.Changes, plan.Notes...)
	}
	return loaded
}

// checkValue reads one setting of a plan. Unlike config.Load, it does not ask for the settings that belong with it.
func checkValue(plan *etcdflags.Plan, name string, environ []string) error {
	fs, err := asFlags(map[string]string{name: plan.Settings[name]})
	if err == nil {
		_, _, err = config.DataDirAndKeyFile(config.Sources{Flags: fs, Environ: environ, FlagOrigins: plan.Origins})
	}
	return err
}

// differences returns what clients and peers of a member with these flags notice after the move.
func differences(plan *etcdflags.Plan, c *config.Config) []string {
	list := []string{"requests that are compressed with gzip are refused"}
	if len(c.CORSOrigins) == 0 {
		list = append(list, "etcd's default --cors=* ends: name each origin whose pages use the API")
	}
	if len(c.ClusterSecrets) > 0 || c.ClusterSecretFile != "" {
		list = append(list, "a node with the cluster secret joins without etcdctl member add")
	} else {
		list = append(list, "a node that reaches the peer URL joins without etcdctl member add; "+
			"with logins on, only in place of a lost member of its name")
	}
	if plan.PeerTLS != nil && plan.PeerTLS.CA != "" {
		list = append(list, "a peer's certificate need not name the address that the peer connects from: "+
			"if the CA also signs for others, set --peer-cert-allowed-cn or --peer-cert-allowed-hostname")
	}
	return list
}

func checkCertificates(r *takeover.Findings, plan *etcdflags.Plan, c config.Config) {
	dir, err := os.MkdirTemp("", "sett-precheck-") // for self-signed ones
	if r.Stop(err) {
		return
	}
	defer os.RemoveAll(dir)
	c.DataDir = dir
	_, err = prepareTLS(plan, &c)
	r.Stop(errors.Join(err, node.CheckClientTLS(&c)))
}
