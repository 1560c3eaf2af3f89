//go:build linux

package soak

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/settkv/sett/test/blackbox"
)

const (
	// clockVariable names the file with the shift of a node's wall clock; see scripts/soak/testdata.
	clockVariable = "SOAK_CLOCK_FILE"
	// mortalKey expires after mortalTTL, which no cluster of a run reaches. The longer jumps exceed it.
	mortalKey, mortalTTL = "still/mortal", 12 * time.Hour
)

// tryClockJumps returns the reason why the wall clock of a program can't be shifted, or nil.
func tryClockJumps(program string) error {
	code, err := os.ReadFile(program)
	if err == nil && !bytes.Contains(code, []byte(clockVariable)) {
		err = errors.New("it needs the binary that `make soak` builds on amd64")
	}
	return err
}

// shiftClock sets the difference between the node's wall clock and the machine's, in whole seconds.
func (n *node) shiftClock(by time.Duration) error {
	file, err := os.OpenFile(n.clockFile, os.O_CREATE|os.O_WRONLY, 0o600) // the node has mapped it, so no O_TRUNC
	if err != nil {
		return err
	}
	return errors.Join(binary.Write(file, binary.NativeEndian, int64(by/time.Second)), file.Close())
}

// jumpClock sets a node's wall clock forwards or back for the rest of the round. The node must go on serving, and no
// lease or key may end early. A round has one jump at most, because Sett trusts a majority of the wall clocks.
func (r *run) jumpClock(ctx context.Context, t target) (ending, error) {
	const day = 24 * time.Hour
	n, by := t.nodes[0], oneOf(t.rng, 20*time.Second, day, 800*day)
	by = oneOf(t.rng, by, by, -by)
	r.say("    by %v", by)
	if err := n.shiftClock(by); err != nil {
		return nil, err
	}
	shown := n.showsShift(ctx, by)
	return func(ctx context.Context) (evidence string, err error) {
		if shown || n.showsShift(ctx, by) {
			evidence = fmt.Sprintf("the date of its responses was off by %v", by)
		}
		return evidence, n.shiftClock(0)
	}, nil
}

// showsShift reports whether the node responds with a date that is off by about that much.
func (n *node) showsShift(ctx context.Context, by time.Duration) bool {
	ctx, cancel := brief(ctx)
	defer cancel()
	resp, err := blackbox.Send(ctx, http.MethodGet, n.URL+"/livez", "")
	if err != nil {
		return false
	}
	date, err := http.ParseTime(resp.Header.Get("Date"))
	return err == nil && (time.Until(date)-by).Abs() < 5*time.Second
}
