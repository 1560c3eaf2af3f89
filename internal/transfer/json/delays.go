package json

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"

	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// headBytes exceeds the size of a delay's line.
const headBytes = 16 << 10

// delayGuard passes on the lines of a bulk load, and fails before the first delayed job that check rejects. It is for
// nodes of version 0.2.0, which lack that check.
type delayGuard struct {
	lines io.Reader
	check *delays.Check

	parser   wire.LineParser
	head     []byte // the beginning of the current line
	rejected atomic.Pointer[error]
}

func (g *delayGuard) Read(p []byte) (int, error) {
	n, err := g.lines.Read(p)
	for piece := range bytes.Lines(p[:n]) {
		g.head = append(g.head, piece[:min(len(piece), headBytes-len(g.head))]...)
		if piece[len(piece)-1] == '\n' && g.rejectsLine() {
			return 0, *g.rejected.Load()
		}
	}
	if errors.Is(err, io.EOF) && g.rejectsLine() { // the last line needs no line feed
		return 0, *g.rejected.Load()
	}
	return n, err
}

// rejectsLine ends the current line. It leaves a bad one to the cluster, which reports it.
func (g *delayGuard) rejectsLine() bool {
	line := g.head
	g.head = g.head[:0]
	if !bytes.Contains(line, []byte(jobkey.Any)) && !bytes.Contains(line, []byte(`"key_base64"`)) {
		return false
	}
	op, _, _ := g.parser.Parse(line)
	if len(line) == headBytes { // only a job can be that long
		op = kv.Op{Kind: kv.OpPut, Key: keyIn(line)}
	}
	err := g.check.NoteOps([]kv.Op{op})
	if err != nil {
		g.rejected.Store(&err)
	}
	return err != nil
}

// keyIn returns the key in the beginning of a line, or "".
func keyIn(head []byte) (key string) {
	if _, rest, ok := bytes.Cut(head, []byte(`"key":`)); ok {
		_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&key)
		return key
	}
	var binary []byte
	_, rest, _ := bytes.Cut(head, []byte(`"key_base64":`))
	_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&binary)
	return string(binary)
}
