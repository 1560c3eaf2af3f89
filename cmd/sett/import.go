package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

const badgerImportHelp = `From Badger, the newest version of each key is put, with its expiry. User metadata N
other than 0 becomes the content type "application/octet-stream; badger-meta=N". A key that the
input marks as deleted or expired is deleted in the cluster, whoever wrote it, and is counted.
Name a full backup and its incremental ones in one command, in any order. Of two commands the
later one wins, even with older data. An incremental backup lacks the effect of DropPrefix and
DropAll, and the deletes that Badger has compacted away before it was made.

Badger's data is checked before anything changes. For that, a pipe, a compressed file or a DIR
is copied to an encrypted file in TMPDIR. A backup that Badger wrote has no checksum and no end
mark, so a changed value or a cut between two frames can't be detected. Keys that can't be kept
are named, and nothing is loaded unless --badger-skip-unfit is given. Those are keys with unmerged
operands, a lost value, an expiry more than 100 years away, or a size above the cluster's limits.
For a DIR, Badger keeps the indexes of all tables in memory; a backup file needs no such memory.`

func (a *app) importCommand() *cobra.Command {
	var etcd etcdImport
	cmd := &cobra.Command{
		Use:   "import [FILE... | DIR] [--dry-run] [--prefix PREFIX]",
		Short: "Import keys from Sett, Badger, Consul, etcd or JSON, or move all data of etcd",
		Long: `Load keys from FILE, or from standard input if FILE is - or absent. The input is one of:

  - the output of sett export
  - objects such as {"key":KEY,"value":VALUE} and {"delete":KEY}: one on each line,
    indented, or in an array
  - the output of consul kv export, or of Consul's GET /v1/kv/?recurse
  - the output of etcdctl get -w json
  - a full or incremental backup of Badger v2, v3 or v4, from badger backup or DB.Backup:
    plain, gzip or zstd
  - DIR, the directory of a closed Badger v2 database, which stays unchanged
  - a backup of Sett, a backup target, or a snapshot of etcd

Other keys of the cluster stay. On a terminal the command asks before it replaces a value,
unless the data comes from standard input. A key that has the same value, content type and
expiry is skipped, if the token may read the keys.

An incremental backup of Sett without its full one brings home the last writes of a lost site.
A key that this cluster has changed too, or may have, stays as it is and is listed as a conflict.
The other keys are imported, and the exit code is 4.

The base64 of Consul and etcd is decoded. Leased keys are skipped and counted. Consul's flags
and sessions are dropped only with --force. If the format is ambiguous, the error asks for --format.

Empty input exits with 1, and a --prefix that it lacks with 3. A backup of a cluster that
required tokens goes into an open cluster only with --keys-only.

A truncated export or array is rejected. A FILE is checked for that before anything is
loaded. If an entry is invalid, the error names it and says how many were loaded before it.
Loading the same input again does no harm.

` + badgerImportHelp + `

--from-etcd and --from-etcd-snapshot replace all data by that of a running etcd, or of its
snapshot or db file. They keep revisions, versions and leases, so that Kubernetes continues
where it stopped. The import fails if etcd takes a write meanwhile, so stop its clients first.
The cluster's revision must be below etcd's.
Users, passwords and roles come too, and if etcd required a login, the cluster does from then
on. If the import fails, neither keys nor users change. With --prefix only those keys are
replaced, in ordinary transactions and without revisions or users.`,
		Example: `  sett import badger.bak
  sett import full.bak monday.bak tuesday.bak
  sett import /var/lib/app/badger --badger-key-file app.key
  consul kv export | sett import
  etcdctl get "" --prefix -w json | sett import
  sett import --from-etcd https://etcd1:2379 --etcd-cacert ca.crt --etcd-cert c.crt --etcd-key c.key
  sett import --from-etcd-snapshot snapshot.db`,
		Args: cobra.ArbitraryArgs,
	}
	flags := a.addTransferFlags(cmd, "import")
	partial := cmd.Flags().Bool("partial", false, "load a truncated input up to its end")
	etcd.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c := source.Config{Addresses: args, Options: restore.Import(), Stdin: a.typedInput}
		c.JSON.Partial = *partial
		err := etcd.checkFlags(cmd, args)
		switch {
		case err != nil:
		case etcd.wanted():
			c, err = etcd.move(flags)
		case slices.Contains(args, ""):
			err = usagef("FILE is empty; name a file, or - for standard input")
		case len(args) == 0:
			c.Addresses = []string{input.Stdin}
		}
		if err != nil {
			return err
		}
		t, err := flags.open(c)
		if err != nil {
			return err
		}
		defer t.close()
		return t.run()
	}
	return cmd
}
