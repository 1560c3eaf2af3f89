package backups

import (
	"errors"
	"strconv"
	"strings"
	"unicode"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
)

// Options says how to open backups, and how to word their errors.
type Options struct {
	// Secret opens encrypted files, and encrypts the output of [Copy]. It may be nil.
	Secret *backup.Secret
	// SecretHint tells the user how to give the secret. Errors have it in parentheses.
	SecretHint string
	// Describe returns an error as one line for the user. It must not be nil.
	Describe func(error) string
}

// badBackup returns an error in the content of a backup as a plain one, so that it doesn't pass for a wrong argument.
func (o Options) badBackup(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(o.Describe(err))
	}
	return err
}

// Printable quotes a text of a file if a terminal could take parts of it for commands.
func Printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
