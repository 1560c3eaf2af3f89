package json

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/jobkey"
)

// headBytes exceeds the size of a delay's line in an export.
const headBytes = 16 << 10

// delayGuard passes on the lines of an export. It fails before the first delayed job, unless the cluster has delays.
type delayGuard struct {
	lines     io.Reader
	hasDelays func() bool // is called at the first delay

	check          delays.Check
	asked, passing bool
	head           []byte // the beginning of the current line
}

func guardDelays(ctx context.Context, cl *client.Client, lines io.Reader) *delayGuard {
	return &delayGuard{lines: lines, hasDelays: func() bool {
		info, err := cl.Cluster(ctx)
		return err != nil || info.FeatureLevel >= feature.Delays // a proxy may pass only the load
	}}
}

func (g *delayGuard) Read(p []byte) (int, error) {
	n, err := g.lines.Read(p)
	if g.passing {
		return n, err
	}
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

func (g *delayGuard) note(head []byte) error {
	switch {
	case g.passing:
	case bytes.Contains(head, []byte(jobkey.Idle)) && isDelay(head):
		if !g.asked {
			g.asked, g.passing = true, g.hasDelays()
		}
		return g.check.Note(keyOf(head), true)
	case g.asked && bytes.Contains(head, []byte(jobkey.Jobs)):
		return g.check.Note(keyOf(head), false)
	}
	return nil
}

func isDelay(line []byte) bool {
	var it struct {
		Key       string    `json:"key"`
		Value     string    `json:"value"`
		ExpiresAt time.Time `json:"expires_at"`
	}
	err := json.Unmarshal(line, &it)
	return err == nil && jobkey.Delayed(it.Key) != "" && it.Value == "" && it.ExpiresAt.After(time.Now())
}

// keyOf returns the key with which a line of an export begins, or "".
func keyOf(head []byte) (key string) {
	if rest, ok := bytes.CutPrefix(head, []byte(`{"key":`)); ok {
		_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&key) // the cluster reports a bad line
	}
	return key
}
