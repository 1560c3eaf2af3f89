package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/rolling"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/snapshot/target"
)

// minRate is the lowest --rate, in bytes per second. A node closes a connection on which it can write nothing for 10 s, and
// the kernel's buffers take more data from it only once up to some megabytes of them are free.
const minRate = 256 << 10

func (a *app) snapshotSaveCommand() *cobra.Command {
	var since, from string
	var old kv.Revision
	var perSecond int64
	var force bool
	cmd := &cobra.Command{
		Use:   "save FILE [--since REV|FILE] [--from NODE]",
		Short: "Save a full or incremental backup",
		Long: `Write a backup of all keys at one revision to FILE, while writes continue. With
--since it has only the changes after that revision, deletions included, and continues
the backup of that revision. --since also takes that backup's file, and verifies it first.

FILE appears once it is complete, checked and on disk. It may be an address
s3://BUCKET/KEY, or - for standard output. With --pass-file or --key-file it is encrypted.
If a node fails meanwhile, the backup starts again at the next endpoint, unless it goes to
standard output or a pipe.

--since, --pass-file and --key-file take - for standard input. For a file named 15, write
--since ./15. --from fails if its node can't catch up with the other members.`,
		Args: a.fileArgument(cobra.ExactArgs(1)),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().Var((*nonEmpty)(&since), "since", "only changes after this revision, or after the backup in this file")
	cmd.Flags().Var((*nonEmpty)(&from), "from", "id of the node that reads the data from its disk (default any)")
	config.DeclareDefault(cmd.Flags(), "from", "any")
	cmd.Flags().Var(parsed(&perSecond, "", parseRate), "rate", "limit in bytes per second, such as 10MiB (default none)")
	config.DeclareLimit(cmd.Flags(), "rate")
	cmd.Flags().BoolVar(&force, "force", false, "replace FILE if it exists")
	cmd.Flags().Var(parsed(&old, "", revision), "replaced",
		"save the data that a restore or a standby's new copy has replaced, which ended at this revision")
	var reading kv.ReadOptions
	consistencyFlag(cmd, &reading)
	a.atFlag(cmd, &reading)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if isOutput(args[0]) && isTerminal(a.out) {
			return usagef("standard output is a terminal, which would corrupt the backup; name a file or redirect the output, and run docker, kubectl or ssh without a terminal (no -t; docker compose exec -T)")
		}
		if os.SameFile(input.Stat(args[0]), input.Stat(cmp.Or(secrets.keyFile, secrets.passFile))) {
			return usagef("the backup would replace %s, which has its key; save it under another name",
				input.Printable(args[0]))
		}
		base, secret, err := findBase(since, args[0], secrets)
		if err != nil {
			return err
		}
		return conn.save(func(ctx context.Context, cl *client.Client) error {
			s := rolling.Save{
				Client: cl, Query: kv.BackupQuery{Since: base.Revision, ReadOptions: reading}, BaseFile: since, BaseCluster: base.ClusterID,
				Secret: secret, Rate: perSecond, Progress: a.backupProgress,
			}
			s.Query.Replaced = old
			var node status.Member
			if from != "" {
				node, err = conn.surveyor(cl).DialMember(ctx, from)
				if err != nil {
					return err
				}
				defer node.Client.Close()
				s.Client, conn.saves = node.Client, &node.Node
				s.Query.Consistency, s.Query.MinRevision = kv.Stale, cmp.Or(reading.Revision, node.Newest)
			}
			if err := conn.saveBackup(ctx, s, args[0], force); err != nil {
				return err
			}
			if node.CutOff && reading.Revision == 0 && old == 0 {
				return fmt.Errorf("the data is saved, but may be out of date: a majority of the voters does not respond, "+
					"and may have taken writes without %s", input.Printable(from))
			}
			return nil
		})
	}
	addBackupNow(cmd, conn)
	return cmd
}

// saveBackup saves to the file, or to standard output.
func (c *connection) saveBackup(ctx context.Context, s rolling.Save, file string, force bool) error {
	if isOutput(file) {
		_, err := s.To(ctx, c.app.out)
		return err
	}
	r, err := s.ToFile(ctx, file, force)
	if err != nil {
		return err
	}
	return c.printResult(r, r.Revision, fmt.Sprintf("saved revision %d: %d entries", r.Revision, r.Keys))
}

// parseRate parses --rate. 0 means no limit.
func parseRate(text string) (int64, error) {
	n, err := input.Size(strings.TrimSuffix(strings.TrimSpace(text), "/s"))
	if n > 0 && n < minRate {
		return 0, fmt.Errorf("want %d bytes per second or more: nodes close slower connections", minRate)
	}
	return n, err
}

// findBase interprets --since, and reads the secret. If since is a revision or empty, the report has no cluster. Otherwise
// findBase verifies that file, because an increment is worthless without its base.
func findBase(since, destination string, secrets *secretFlags) (source.BackupReport, *backup.Secret, error) {
	if rev, err := input.Revision(cmp.Or(since, "0")); err == nil {
		secret, err := secrets.secret()
		return source.BackupReport{Revision: kv.Revision(rev)}, secret, err
	}
	sameFile := since == destination || os.SameFile(input.Stat(since), input.Stat(destination))
	if since != input.Stdin && sameFile {
		return source.BackupReport{}, nil, usagef("the increment would replace %s, which it continues; "+
			"save it under another name", input.Printable(since))
	}
	if since != input.Stdin && !target.Remote(since) && input.Stat(since) == nil {
		return source.BackupReport{}, nil, usagef("bad value %q for --since: want a revision, "+
			"or the file of the previous backup; no readable file has that name", since)
	}
	secret, err := secrets.secretFor([]string{since})
	if err != nil {
		return source.BackupReport{}, nil, err
	}
	src, release, err := source.Open(secrets.cmd.Context(), source.Config{
		Addresses: []string{since}, Stdin: secrets.pipedInput, Secret: secret,
		Format: format.Sett, Options: restore.Verify(), Report: new(restore.Warnings),
	})
	if err != nil {
		return source.BackupReport{}, nil, err
	}
	defer release()
	base, err := source.Verify(secrets.cmd.Context(), src, nil)
	if err != nil {
		return base.BackupReport, nil, fmt.Errorf("--since %w; give another backup or its revision, or save a full backup", err)
	}
	return base.BackupReport, secret, nil
}

func (a *app) backupProgress() (io.Writer, func()) { return a.progress("backup") }
