package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv/input"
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
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file",
		"file with the keys of an encrypted backup, from sett secret backup-key or age-keygen")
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

func (s *secretFlags) secretFor(addresses []string) (*backup.Secret, error) {
	if cmp.Or(s.passFile, s.keyFile) == input.Stdin && slices.Contains(addresses, input.Stdin) {
		return nil, usagef("standard input cannot hold both the backup and its secret; name a file for one of them")
	}
	if i := slices.Index(addresses, input.Stdin); i >= 0 && slices.Contains(addresses[i+1:], input.Stdin) {
		return nil, usagef("give - only once; standard input may hold several files, one after another")
	}
	return s.secret()
}

// pipedInput returns standard input, unless it is a terminal.
func (s *secretFlags) pipedInput() (io.Reader, error) {
	in := s.cmd.InOrStdin()
	if isTerminal(in) {
		return nil, usagef("standard input is a terminal; pipe the backup into this command, or name its file")
	}
	return in, nil
}
