package raftstore

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrVotesFormat means that the file votes is intact, and of a format that this version does not know.
var ErrVotesFormat = errors.New("unknown format")

// PeekVotes returns the stable values in the file votes of the store in dir. It opens no database and changes nothing.
func PeekVotes(dir string) (map[string][]byte, error) {
	f, err := os.Open(votesFile{dir: dir}.path())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxVotesBytes))
	if err != nil {
		return nil, err
	}
	v, err := decodeVotes(b)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrVotesFormat, err)
	}
	return v.values, err
}
