package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
)

// maxSecretBytes bounds a pass phrase or key file on standard input.
const maxSecretBytes = 16 << 20

// secretFlags are the flags that name the secret of an encrypted backup.
type secretFlags struct {
	passFile, keyFile string
	cmd               *cobra.Command
}

func addSecretFlags(cmd *cobra.Command) *secretFlags {
	s := &secretFlags{cmd: cmd}
	cmd.Flags().Var((*nonEmpty)(&s.passFile), "pass-file", "file with the pass phrase of an encrypted backup")
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file", "file with the keys of an encrypted backup, as age-keygen writes it")
	return s
}

// secret returns nil if no flag is given.
func (s *secretFlags) secret() (*backup.Secret, error) {
	flag, parse := "--pass-file", backup.ParsePassPhrase
	switch {
	case s.passFile != "" && s.keyFile != "":
		return nil, usagef("give --pass-file or --key-file, not both")
	case s.keyFile != "":
		flag, parse = "--key-file", backup.ParseKeys
	case s.passFile == "":
		return nil, nil
	}
	var file []byte
	var err error
	path := cmp.Or(s.passFile, s.keyFile)
	if path == input.Stdin {
		file, err = io.ReadAll(io.LimitReader(s.cmd.InOrStdin(), maxSecretBytes))
	} else {
		file, err = input.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	secret, err := parse(file)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", flag, input.Printable(path), err)
	}
	return secret, nil
}

// chain reads the secret, and returns the chain of the files at the addresses.
func (s *secretFlags) chain(addresses []string) (*backups.Chain, error) {
	secret, err := s.secretFor(addresses)
	if err != nil {
		return nil, err
	}
	return s.files(addresses, secret)
}

func (s *secretFlags) secretFor(addresses []string) (*backup.Secret, error) {
	if cmp.Or(s.passFile, s.keyFile) == input.Stdin && slices.Contains(addresses, input.Stdin) {
		return nil, usagef("standard input cannot hold both the backup and its secret; name a file for one of them")
	}
	return s.secret()
}

func (s *secretFlags) files(addresses []string, secret *backup.Secret) (*backups.Chain, error) {
	taken := false
	stdin := func() (io.Reader, error) {
		if taken {
			return nil, usagef("give - only once; standard input may hold several files, one after another")
		}
		taken = true
		in := s.cmd.InOrStdin()
		if isTerminal(in) {
			return nil, usagef("standard input is a terminal; pipe the backup into this command, or name its file")
		}
		return in, nil
	}
	return backups.Find(s.cmd.Context(), addresses, stdin, secret)
}
