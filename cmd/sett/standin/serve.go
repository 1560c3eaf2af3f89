package standin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/cmd/sett/standin/takeover"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// asFlags returns Sett's flags with the values of settings.
func asFlags(settings map[string]string) (*pflag.FlagSet, error) {
	fs := pflag.NewFlagSet("etcd", pflag.ContinueOnError)
	config.AddFlags(fs)
	for name, value := range settings {
		if err := fs.Set(name, value); err != nil {
			return nil, err
		}
	}
	return fs, nil
}

// LoadPlan returns the settings of a plan together with those of the environment.
func LoadPlan(plan *etcdflags.Plan, environ []string) (*config.Loaded, error) {
	fs, err := asFlags(plan.Settings)
	if err != nil {
		return nil, err
	}
	// The first of two equal variables holds. The image's data-dir stays, but not its http-addr, which is open to the network.
	environ = append([]string{"SETT_DEFAULT_HTTP_ADDR=" + noHTTPAddr}, environ...)
	for name, value := range plan.Defaults {
		environ = append(environ, "SETT_DEFAULT_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"="+value)
	}
	loaded, err := config.Load(config.Sources{Flags: fs, Environ: environ, FlagOrigins: plan.Origins})
	if err != nil {
		return nil, err
	}
	c := &loaded.Config
	if c.Secure { // the scheme of each of etcd's URLs decides about TLS
		return nil, errors.New("the setting secure is only for sett serve: with etcd's flags, " +
			"use https URLs with --cert-file, and etcdctl auth enable")
	}
	loaded.Warnings = append(loaded.Warnings, plan.Notes...)
	open := slices.ContainsFunc(plan.Sockets["raft-addr"], func(s etcdflags.Socket) bool {
		return !s.Unix && !config.IsLoopback(s.Addr) && (s.Plain || plan.PeerTLS.CA == "")
	})
	if open && len(c.ClusterSecrets) == 0 && c.ClusterSecretFile == "" {
		loaded.Warnings = append(loaded.Warnings, "--listen-peer-urls asks for no certificate: everybody who reaches it can read and change all data; "+
			"use https with --peer-trusted-ca-file, or set SETT_CLUSTER_SECRET_FILE")
	}
	return loaded, preferData(plan, loaded)
}

// preferData lets the data of a member override --name and excuse wrong --initial- flags, as etcd starts with both.
func preferData(plan *etcdflags.Plan, loaded *config.Loaded) error {
	c := &loaded.Config
	if !takeover.HasCluster(c.DataDir) && !takeover.HasFiles(c.DataDir) {
		return cmp.Or(plan.Stale...)
	}
	for _, err := range plan.Stale {
		loaded.Warnings = append(loaded.Warnings, "ignored, because this member has its data: "+err.Error())
	}
	if stored := node.StoredID(datadir.Data(c.DataDir)); stored != "" && stored != c.ID {
		loaded.Warnings = append(loaded.Warnings, fmt.Sprintf("the name %q is ignored: this member keeps the name %q of its data", c.ID, stored))
		c.ID = stored
	}
	return nil
}

// Serve runs the node of a plan in the process p.
func Serve(ctx context.Context, p daemon.Process, plan *etcdflags.Plan, loaded *config.Loaded) (err error) {
	var outputs []io.Writer
	for _, name := range plan.LogOutputs {
		w := map[string]io.Writer{"stderr": p.Stderr, "stdout": p.Stdout}[name]
		if w == nil {
			f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
			if err != nil {
				return fmt.Errorf("--log-outputs: %w", err)
			}
			defer f.Close()
			w = f
		}
		outputs = append(outputs, w)
	}
	o := p.Options(loaded.Config)
	o.Logger = daemon.AsEtcd(daemon.Process{Stderr: io.MultiWriter(outputs...)}.Options(loaded.Config).Logger)
	o.ClientURL, o.Network = plan.ClientURL, newNetwork(plan)
	o.Listeners, o.PlainPeers, o.HeartbeatTimeout = listeners(plan), plan.PlainPeers, plan.ElectionTimeout
	o.ClusterToken, o.KeepsAddr = plan.ClusterToken, plan.KeepsAddr
	o.SharedDataDir, o.Login = true, plan.Login
	o.Etcd, o.LoginsGuardRoster = plan.Options, true
	o.EtcdHosts = true
	omitHTTPPort(plan, &loaded.Config, o.Listeners)
	if o.PeerTLS, err = prepareTLS(plan, &loaded.Config); err != nil {
		return err
	}
	if plan.PeerTLS != nil && plan.PeerTLS.CA != "" { // otherwise the cluster secret or a self-signed one may replace it
		o.PeerCertFile = plan.PeerTLS.Cert
	}
	o.Ports = ports(plan, &loaded.Config)
	return serveInPlace(ctx, plan, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { keepRevisions(ctx, n, plan.KeepRevisions, o.Logger) })
		applied := make(chan struct{})
		wg.Go(func() {
			defer close(applied)
			applyChangedFlags(ctx, n, plan, &loaded.Config, o.Logger)
		})
		announceReady(ctx, p, n, applied, o.Logger)
	})
}

// notReadyEvery is how often a stand-in that starts logs what it waits for.
const notReadyEvery = 10 * time.Second

// announceReady waits until the node is ready, and for a while until applied is closed. Then it tells the log and systemd.
func announceReady(ctx context.Context, p daemon.Process, n *node.Node, applied <-chan struct{}, log *slog.Logger) {
	for said := time.Now(); ; {
		failed := slices.DeleteFunc(n.Replica().Ready(), func(c kv.Check) bool { return c.OK })
		if len(failed) == 0 {
			break
		}
		if time.Since(said) > notReadyEvery {
			said = time.Now()
			log.Warn("not ready yet", "check", failed[0].Name, "detail", failed[0].Detail)
		}
		if !wait.For(ctx, 20*time.Millisecond) {
			return
		}
	}
	select {
	case <-applied:
	case <-time.After(notReadyEvery):
	}
	log.Info("ready to serve client requests") // scripts wait for these words
	p.NotifyReady(log)
}
