package fsm

import (
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
)

const (
	// forgetLate is the time in milliseconds after which the expiry command removes an expired result that later writes
	// have not removed.
	forgetLate = 10_000
	// resultOpBytes estimates the size of an operation in a stored result, without keys and values.
	resultOpBytes = 8
	// resultItemBytes estimates the size of the attributes of an item.
	resultItemBytes = 20
)

// settleResults commits the batch if one of its results may have expired. Invariant (pure apply): the stored results that
// are removed must not depend on how the log is split into deliveries. Call settleResults before a command changes anything,
// because it may commit the earlier changes.
func (b *batch) settleResults() error {
	if b.f.results.Settle() {
		return b.flush()
	}
	return nil
}

// WantsAlias reports whether a command with a token should get an alias at the cluster time now. That is the case from
// the third feature level on, while authentication is off and for results.Keep after it was turned on.
func (rd *Reader) WantsAlias(now time.Time) bool {
	p := rd.pub.Load()
	return p.Level >= feature.KeyAliases && (!p.access.Enabled || codec.Millis(now) < p.access.EnabledAt+results.Keep)
}

// applyOnce applies a command with an idempotency key. If a result is stored for the key, it returns that and applies
// nothing. From the third feature level on, the result counts for the share of the command's token.
func (b *batch) applyOnce(c *command.Parsed, wanted bool) (Result, error) {
	if err := b.settleResults(); err != nil {
		return Result{}, err
	}
	a := b.f.metadata.access
	b.owner = ""
	if a.Enabled && b.f.state.Level >= feature.ResultShares && len(c.Permit) >= sha256.Size {
		b.owner = a.names[[sha256.Size]byte([]byte(c.Permit[:sha256.Size]))]
	}
	keyed := &results.Command{Parsed: *c, Owner: b.owner, Open: !a.Enabled, Wanted: wanted}
	res, replayed, err := b.f.results.Apply(keyed, func() (Result, error) {
		b.provisional = false
		res, err := b.run(c, true)
		keyed.Provisional = b.provisional
		return res, err
	})
	b.returned += replayed
	return res, err
}
