package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

func (a *app) snapshotVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify {FILE [INCREMENT...] | TARGET [--at TIME]}",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it. A FILE may be an address s3://BUCKET/KEY,
or - for standard input.

` + targetHelp + "\n\n" + formatsHelp,
		Args: cobra.MinimumNArgs(1),
	}
	out := a.outputFlag(cmd)
	from := a.addSourceFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		r, err := from.verify(args, nil)
		switch {
		case err != nil:
			return err
		case r.Format == format.Unknown:
			return out.printResult(r, r.Revision,
				fmt.Sprintf("complete: %d entries up to revision %d, SHA-256 %s", r.Keys, r.Revision, r.SHA256))
		case !r.Complete && r.Keys == 0:
			return errors.New("the data has no entry and no end mark; did the command that wrote it fail?")
		case !r.Complete:
			a.warnOf("the data has neither a checksum nor an end mark, so it may be truncated")
		}
		return out.printResult(r, r.Revision, fmt.Sprintf("readable: %d entries in the format of %s", r.Keys, r.Format))
	}
	return cmd
}

// verify reads the data at the addresses to its end. each may be nil.
func (s *sourceFlags) verify(addresses []string, each func(*kv.BackupEntry)) (source.Report, error) {
	src, release, err := s.open(source.Config{Addresses: addresses, Options: restore.Verify()})
	if err != nil {
		return source.Report{}, err
	}
	defer release()
	return source.Verify(s.cmd.Context(), src, each)
}
