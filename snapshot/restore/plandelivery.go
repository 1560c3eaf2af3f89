package restore

import (
	"cmp"
	"fmt"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// MaxAccessBytes bounds the JSON of the users that one switch takes. A node needs about 20 times as much memory.
const MaxAccessBytes = 8 << 20

// maxChangeBytes is the limit of the request that sets one policy or token.
const maxChangeBytes = 64 << 10

// decideDelivery decides whether the switch of a running cluster can take the users.
func (p *Plan) decideDelivery() error {
	if p.Users == nil || p.Offline {
		return nil
	}
	total, tooBig := measure(p.Users.Changes)
	total += maxChangeBytes // for Users.OwnToken
	p.Users.OneByOne = p.NoKeys || total > MaxAccessBytes
	if p.Users.OneByOne && tooBig != "" {
		return fmt.Errorf("nothing was changed: the policy or token %q has more than %d KiB, which a running cluster "+
			"takes only with keys, and only if all tokens and policies fit in %d MiB; "+
			"sett node restore has no such limit", tooBig, maxChangeBytes>>10, MaxAccessBytes>>20)
	}
	return nil
}

// measure returns the size of the changes as lines of JSON, and the subject of the first that fits no single request.
func measure(changes []kv.AccessChange) (total int, tooBig string) {
	for _, c := range changes {
		form, _ := wire.NewAccessChange(c) // the client reports both errors
		line, _ := wire.Marshal(form)
		total += len(line) + 1
		if len(line)-len(`{"policy":"name":"",}`)-len(c.Subject()) > maxChangeBytes {
			tooBig = cmp.Or(tooBig, c.Subject())
		}
	}
	return total, tooBig
}
