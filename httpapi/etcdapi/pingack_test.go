package etcdapi

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// packets records each write.
type packets []string

func (p *packets) Write(b []byte) (int, error) {
	*p = append(*p, string(b))
	return len(b), nil
}

func TestProbeAckTravelsWithTheNextWrite(t *testing.T) {
	long := strings.Repeat("x", maxJoinedBytes)
	keepAlive := probeAck[:9] + "\x00\x00\x00\x00\x00\x00\x00\x00"
	for name, c := range map[string]struct{ writes, atOnce, later []string }{
		"response":      {writes: []string{"a", probeAck, "b", "c"}, atOnce: []string{"a", probeAck + "b", "c"}},
		"long response": {writes: []string{probeAck, long + "y"}, atOnce: []string{probeAck + long, "y"}},
		"no response":   {writes: []string{probeAck, "a", probeAck}, atOnce: []string{probeAck + "a"}, later: []string{probeAck}},
		"two acks":      {writes: []string{probeAck, probeAck}, atOnce: []string{probeAck + probeAck}},
		"other ping":    {writes: []string{keepAlive}, atOnce: []string{keepAlive}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got packets
			j := &ackJoiner{w: &got}
			for _, w := range c.writes {
				if n, err := j.Write([]byte(w)); n != len(w) || err != nil {
					t.Errorf("%s: wrote %d of %d bytes: %v", name, n, len(w), err)
				}
			}
			for _, want := range [][]string{c.atOnce, c.later} {
				j.mu.Lock()
				if !slices.Equal(got, want) {
					t.Errorf("%s: got %.40q, want %.40q", name, got, want)
				}
				got = nil
				j.mu.Unlock()
				<-time.After(2 * ackDelay)
			}
		})
	}
}
