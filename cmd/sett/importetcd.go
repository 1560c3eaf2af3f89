package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/internal/transfer/etcd/etcdimport"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// etcdImport holds the flags with which sett import moves all data of etcd.
type etcdImport struct {
	endpoints, snapshot string
	replace, noUsers    bool
	cacert, cert, key   string
	user, passwordFile  string
}

func (e *etcdImport) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var((*nonEmpty)(&e.endpoints), "from-etcd", "move all data of the running etcd at these endpoints, separated by commas")
	flags.Var((*nonEmpty)(&e.snapshot), "from-etcd-snapshot", "move all data of this snapshot of etcd, or of a stopped member's file member/snap/db")
	flags.BoolVar(&e.replace, "replace", false, "let the data of etcd replace the cluster's keys, and its tokens and policies of the same names")
	flags.BoolVar(&e.noUsers, "without-users", false, "leave out etcd's users and roles, even if that opens its data to everybody")
	e.addLoginFlags(cmd)
}

func (e *etcdImport) addLoginFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var((*nonEmpty)(&e.cacert), "etcd-cacert", "file with the authorities that sign etcd's certificates (environment: ETCDCTL_CACERT)")
	flags.Var((*nonEmpty)(&e.cert), "etcd-cert", "file with the client certificate for etcd (environment: ETCDCTL_CERT)")
	flags.Var((*nonEmpty)(&e.key), "etcd-key", "file with the key of that certificate (environment: ETCDCTL_KEY)")
	flags.Var((*nonEmpty)(&e.user), "etcd-user", "NAME or NAME:PASSWORD of a user of etcd with the role root (environment: ETCDCTL_USER)")
	flags.Var((*nonEmpty)(&e.passwordFile), "etcd-password-file", "file with that user's password (environment: ETCDCTL_PASSWORD has the password itself)")
}

func (e *etcdImport) wanted() bool { return e.endpoints != "" || e.snapshot != "" }

// checkFlags rejects the flags and arguments that the chosen source would ignore.
func (e *etcdImport) checkFlags(cmd *cobra.Command, args []string) error {
	switch {
	case e.endpoints != "" && e.snapshot != "":
		return usagef("give --from-etcd or --from-etcd-snapshot, not both")
	case e.wanted() && (len(args) > 0 || cmd.Flags().Changed("format") || cmd.Flags().Changed("partial")):
		return usagef("--from-etcd and --from-etcd-snapshot take no FILE, --format or --partial; separate endpoints by commas")
	case e.replace && !e.wanted():
		return usagef("--replace needs --from-etcd or --from-etcd-snapshot")
	case e.noUsers && !e.wanted():
		return usagef("--without-users needs --from-etcd or --from-etcd-snapshot")
	case e.endpoints == "" && cmp.Or(e.cacert, e.cert, e.key, e.user, e.passwordFile) != "":
		return usagef("the flags --etcd-… need --from-etcd")
	}
	return nil
}

// login reads the endpoints and the password for etcd. A flag ranks above etcdctl's variable.
func (e *etcdImport) login(conn *connection) (cfg etcdimport.Config, err error) {
	env := conn.app.getenv
	cfg.Timeout, cfg.WithoutUsers = conn.limit, e.noUsers
	if cfg.Endpoints = input.List(e.endpoints); len(cfg.Endpoints) == 0 {
		return cfg, usagef("--from-etcd names no endpoint")
	}
	var inUser bool
	if cfg.User, cfg.Password, inUser = strings.Cut(cmp.Or(e.user, env("ETCDCTL_USER")), ":"); !inUser {
		cfg.Password = env("ETCDCTL_PASSWORD")
	}
	if e.passwordFile != "" {
		if cfg.Password, err = input.ReadSecret(e.passwordFile); err != nil {
			return cfg, usagef("--etcd-password-file: %w", err)
		}
	}
	if (cfg.User == "") != (cfg.Password == "") {
		return cfg, usagef("give both --etcd-user and its password (--etcd-password-file or ETCDCTL_PASSWORD), or neither")
	}
	return cfg, nil
}

// certificates returns the files for TLS with etcd.
func (e *etcdImport) certificates(env func(string) string) contexts.Profile {
	return contexts.Profile{
		CACert: cmp.Or(e.cacert, env("ETCDCTL_CACERT")),
		Cert:   cmp.Or(e.cert, env("ETCDCTL_CERT")), Key: cmp.Or(e.key, env("ETCDCTL_KEY")),
	}
}

// config reads all credentials for etcd.
func (e *etcdImport) config(conn *connection) (etcdimport.Config, error) {
	cfg, err := e.login(conn)
	if p := e.certificates(conn.app.getenv); err == nil && cmp.Or(p.CACert, p.Cert, p.Key) != "" {
		cfg.TLS, err = contexts.ReadTLS(input.ReadFile, "--etcd-", p.CACert, p.Cert, p.Key)
	}
	return cfg, asUsage(err)
}

// open returns the data of etcd.
func (e *etcdImport) open(ctx context.Context, conn *connection, limits kv.ClusterSettings) (*etcdimport.Source, error) {
	if e.snapshot != "" {
		return etcdimport.Open(ctx, e.snapshot, limits)
	}
	cfg, err := e.config(conn)
	if err != nil {
		return nil, err
	}
	return etcdimport.Dial(ctx, cfg, limits)
}

func (e *etcdImport) run(ctx context.Context, conn *connection, cl *client.Client) error {
	info, err := cl.Cluster(ctx)
	if err != nil {
		return err
	}
	keys, current, err := cl.Count(ctx, kv.Range{}, kv.ReadOptions{})
	if err != nil {
		return err
	}
	if keys > 0 && !e.replace {
		return fmt.Errorf("the cluster has %d keys, which the import would delete; use a new cluster, or give --replace", keys)
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	src, err := e.open(reading, conn, info.Settings)
	if err != nil {
		return err
	}
	defer src.Close()
	empty := src.Header().Revision == 1 && keys == 0 // the revision of every new cluster, which no restore can have
	if err := kv.CheckKeptRevision(src.Header().Revision, current); err != nil && !empty {
		return err
	}
	if auth := src.Auth(); e.noUsers {
		conn.app.warnOf("etcd's users and roles are left out; the data is open to everybody unless this cluster requires tokens")
	} else if auth.Enabled || len(auth.Users)+len(auth.Roles) > 0 {
		if cl, err = e.copyUsers(ctx, conn, cl, auth); err != nil {
			return err
		}
		defer cl.Close()
	}
	if empty {
		conn.app.warnOf("etcd has never had a key, so no keys and no leases were imported; check that it is the right one")
		return conn.printResult(wire.NewRestored(kv.Restored{Revision: current}), current, fmt.Sprintf("imported 0 keys and 0 leases at revision %d", current))
	}
	return copyKeys(ctx, conn, cl, src, stop)
}

// copyKeys replaces all keys and leases by those of src. stop must end a read of src.
func copyKeys(ctx context.Context, conn *connection, cl *client.Client, src *etcdimport.Source, stop func()) error {
	res, err := conn.app.restoreExactly(ctx, cl, src, stop)
	if err != nil {
		return err
	}
	switch newest, err := src.Newest(); {
	case err != nil:
		conn.app.warnOf(fmt.Sprintf("it is unknown whether etcd was written to during the import: %v", err))
	case newest > res.Revision:
		conn.app.warnOf(fmt.Sprintf("etcd went on to revision %d during the import, and the changes after revision %d were not imported; "+
			"stop its clients, and import again with --replace", newest, res.Revision))
	}
	return conn.printResult(wire.NewRestored(res), res.Revision, fmt.Sprintf("imported %d keys and %d leases at revision %d", res.Keys, src.Leases(), res.Revision))
}

// restoreExactly replaces all data by src, with its revisions. After a failure it calls stop, which must end a read of src.
func (a *app) restoreExactly(ctx context.Context, cl *client.Client, src kv.Backup, stop func()) (kv.Restored, error) {
	bar, done := a.progress("import", -1)
	defer done()
	body, send := io.Pipe()
	written := make(chan struct{})
	var unreadable error
	go func() {
		defer close(written)
		_, err := backup.WriteCompressed(io.MultiWriter(send, bar), src)
		unreadable = src.Err()
		_ = send.CloseWithError(err)
	}()
	res, err := cl.RestoreWith(ctx, body, client.RestoreOptions{KeepRevisions: true})
	_ = body.Close()
	if err != nil {
		stop()
	}
	<-written
	if unreadable != nil && errors.Is(err, unreadable) {
		return res, fmt.Errorf("%w; no key was imported", unreadable)
	}
	return res, err
}
