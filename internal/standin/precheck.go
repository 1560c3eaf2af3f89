package standin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/standin/etcdflags"
	"github.com/settkv/sett/internal/standin/takeover"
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
		checkCertificates(r, plan, *c)
		member = takeover.Config{Name: c.ID, Dir: c.DataDir, WALDir: plan.WALDir, Alone: plan.Membership.ForceNew}
		settings.MaxKeyBytes, settings.MaxValueBytes = c.MaxKeyBytes, c.MaxValueBytes
		settings.MaxRevisionKeys = c.MaxRevisionKeys
	}
	r.Check(ctx, snapshot, member, settings)
	if member.Dir != "" && takeover.HasFiles(member.Dir) {
		r.FreeBytes, err = engine.FreeBytes(member.Dir)
		if !r.Stop(err) && r.FreeBytes < r.NeededBytes {
			r.Stop(fmt.Errorf("the disk of %s lacks about %d MiB of free space", member.Dir, (r.NeededBytes-r.FreeBytes)>>20+1))
		}
	}
	return r
}

// checkSettings loads a plan, which may be nil or partial. It drops each setting that an error names, and tries again.
// It returns nil if that does not help.
func checkSettings(r *takeover.Findings, plan *etcdflags.Plan, environ []string) *config.Loaded {
	if plan == nil {
		return nil
	}
	for {
		loaded, err := LoadPlan(plan, environ)
		if !r.Stop(err) || loaded != nil {
			return loaded
		}
		before := len(plan.Settings)
		maps.DeleteFunc(plan.Settings, func(name, _ string) bool {
			return strings.Contains(err.Error(), name+" (from "+plan.Origins[name]+")")
		})
		if len(plan.Settings) == before {
			r.Changes = append(r.Changes, plan.Notes...)
			return nil
		}
	}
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
