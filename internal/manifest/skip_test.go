package manifest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/kv"
)

func frameOf(t *testing.T, m Manifest) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := m.Write(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestSkipFindsTheProtection(t *testing.T) {
	big := Manifest{Ticks: make([]Tick, 100_000), Setup: &Setup{Closed: true, Tokens: make([]kv.Token, 1000)}}
	keeps := frameOf(t, Manifest{})
	corrected := Manifest{Corrections: clock.Corrections{{From: 1}}}
	for name, c := range map[string]struct {
		frame         []byte
		earlier, want Protection
	}{
		"big":         {frameOf(t, big), Unprotected, Protected},
		"open":        {frameOf(t, Manifest{Setup: &Setup{}}), Protected, Unprotected},
		"no setup":    {keeps, Protected, Protected},
		"corrections": {frameOf(t, corrected), Protected, Protected},
		"newer":       {bytes.Replace(keeps, []byte("MANI\x01"), []byte("MANI\x02"), 1), Unprotected, ProtectionUnknown},
		"empty":       {[]byte(Magic + "\x00\x00\x00\x00"), Unprotected, ProtectionUnknown},
	} {
		r := strings.NewReader(string(c.frame) + "x")
		got, err := Skip(r, c.earlier)
		if got != c.want || err != nil || r.Len() != 1 {
			t.Errorf("%s: %v, %v, with %d bytes left", name, got, err, r.Len())
		}
	}
}

func TestSkipRejectsTruncationButNoContent(t *testing.T) {
	frame := frameOf(t, Manifest{Ticks: []Tick{{1, 2}}, Setup: &Setup{Closed: true}})
	for i := len(Magic) + 4; i < len(frame); i++ {
		if _, err := Skip(bytes.NewReader(frame[:i]), Protected); err == nil {
			t.Errorf("%d bytes pass", i)
		}
		changed := bytes.Clone(frame)
		changed[i] ^= 0xff
		if p, err := Skip(bytes.NewReader(changed), Unprotected); err != nil || p == Unprotected {
			t.Errorf("byte %d changed: %v, %v", i, p, err)
		}
	}
}
