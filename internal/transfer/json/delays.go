package json

import (
	"bytes"
	"encoding/json"
	"io"
	"time"

	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// headBytes exceeds the size of a delay's line in an export.
const headBytes = 16 << 10

// delayGuard passes on the lines of an export, and fails before the first delayed job that check rejects.
type delayGuard struct {
	lines io.Reader
	check *delays.Check

	delayed bool   // a delay has passed; it sorts before its job
	head    []byte // the beginning of the current line
}

func (g *delayGuard) Read(p []byte) (int, error) {
	n, err := g.lines.Read(p)
	for piece := range bytes.Lines(p[:n]) {
		g.head = append(g.head, piece[:min(len(piece), headBytes-len(g.head))]...)
		if piece[len(piece)-1] != '\n' {
			continue
		}
		if err := g.note(g.head); err != nil {
			return 0, err
		}
		g.head = g.head[:0]
	}
	return n, err
}

// note leaves a bad line to the cluster, which reports it.
func (g *delayGuard) note(head []byte) error {
	var line struct {
		Key       string    `json:"key"`
		Value     string    `json:"value"`
		ExpiresAt time.Time `json:"expires_at"`
	}
	switch {
	case bytes.Contains(head, []byte(jobkey.Idle)) && json.Unmarshal(head, &line) == nil:
		g.delayed = true
	case g.delayed && bytes.Contains(head, []byte(jobkey.Jobs)): // the line may be longer than its head
		_, rest, _ := bytes.Cut(head, []byte(`"key":`))
		_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&line.Key)
	default:
		return nil
	}
	return g.check.Note(&kv.Item{Key: line.Key, Value: []byte(line.Value), ExpiresAt: line.ExpiresAt})
}
