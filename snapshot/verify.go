package snapshot

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// Verifier is a Source that can check the content of a database. The store then checks each snapshot before it sends
// it, and before it switches to it.
type Verifier interface {
	// VerifyContent reads the content of r. The error matches kv.ErrCorruption or engine.ErrCorrupt if the content is
	// incomplete or wrong, and kv.ErrUnknownVersion if a newer version wrote it.
	VerifyContent(ctx context.Context, r *engine.Reader) error
}

// verifyContent lets the source check the content of r, if it is a Verifier.
//
// Invariant (corruption does not spread): the checksums of a stream are computed from the data that the sender has read,
// so they do not show records that its disk has lost.
func (s *Store) verifyContent(ctx context.Context, r *engine.Reader) error {
	s.mu.Lock()
	v, ok := s.source.(Verifier)
	s.mu.Unlock()
	if !ok {
		return nil
	}
	// The state machine rejects the data of a newer version at the switch, and stops the server.
	if err := v.VerifyContent(ctx, r); err != nil && !errors.Is(err, kv.ErrUnknownVersion) {
		return fmt.Errorf("verify the content: %w", err)
	}
	return nil
}

// failIfCorrupt ends the process if err, an error of a read of the current database, reports corruption. raft would only log
// the error and try again, and no follower could catch up while this server leads.
func (s *Store) failIfCorrupt(err error) {
	if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, kv.ErrCorruption) {
		s.fatal(fmt.Errorf("read a snapshot for another server: %w", err))
	}
}
