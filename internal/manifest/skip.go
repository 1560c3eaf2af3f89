package manifest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
)

// setupHeadBytes bounds the part of a setup that Skip parses. Only the settings precede the field closed.
const setupHeadBytes = 64 << 10

// Protection says whether the cluster of a backup required tokens.
type Protection int

// The states of protection.
const (
	ProtectionUnknown Protection = iota
	Unprotected
	Protected
)

// Summary has those facts of a series of manifests that need only constant memory.
type Summary struct {
	// Protection is that of the newest setup so far.
	Protection Protection
}

// Add passes over the manifest that is next in r.
func (s *Summary) Add(r *bufio.Reader) (err error) {
	s.Protection, err = Skip(r, s.Protection)
	return err
}

// Skip passes over a manifest in constant memory, and returns the protection of its setup. If the manifest leaves the
// setup to an earlier file, Skip returns earlier. Content that it can't parse is no error, but ProtectionUnknown.
func Skip(r io.Reader, earlier Protection) (Protection, error) {
	size, err := frameSize(r)
	if err != nil {
		return ProtectionUnknown, err
	}
	frame := &io.LimitedReader{R: r, N: size}
	in, p := bufio.NewReader(frame), ProtectionUnknown
	if skipToSetup(in) {
		p = protectionOf(json.NewDecoder(io.LimitReader(in, setupHeadBytes)), earlier)
	}
	_, err = io.CopyN(io.Discard, r, frame.N)
	return p, err
}

// skipToSetup reads the fields before the setup, and reports whether they have this version's form.
func skipToSetup(r *bufio.Reader) bool {
	const lengthBytes = 4
	want := format.Begin()
	head := make([]byte, len(want))
	_, err := io.ReadFull(r, head)
	var ticks uint64
	for i := 0; i < 4 && err == nil; i++ { // the time, the log index, the sum, and the number of ticks
		ticks, err = binary.ReadUvarint(r)
	}
	for n := 2 * ticks; n > 0 && err == nil; n-- {
		_, err = binary.ReadUvarint(r)
	}
	return err == nil && bytes.HasPrefix(head, want[:len(want)-lengthBytes])
}

func protectionOf(setup *json.Decoder, earlier Protection) Protection {
	start, err := setup.Token()
	if err == nil && start == nil {
		return earlier
	}
	for start == json.Delim('{') && setup.More() {
		var value json.RawMessage
		name, err := setup.Token()
		switch {
		case err != nil || setup.Decode(&value) != nil:
			return ProtectionUnknown
		case name == "closed" && string(value) == "false":
			return Unprotected
		case name == "closed":
			return Protected
		}
	}
	return ProtectionUnknown
}
