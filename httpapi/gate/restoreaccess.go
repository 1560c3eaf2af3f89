package gate

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"

	"github.com/settkv/sett/kv"
)

const (
	// maxAccessChanges allows all policies and tokens, and a repeated policy before each token.
	maxAccessChanges = 4 * kv.MaxAccessEntries

	// A change takes changeBytes, and changeCopies times the size of its line: parsed, encoded, in the command and in the
	// log. While it is parsed, a line full of empty rules takes parseCopies times its size.
	changeBytes  = 1 << 10
	changeCopies = 10
	parseCopies  = 64
)

// readAccess reads the changes in front of a backup.
func (c *Call) readAccess(q RestoreRequest) (changes []kv.AccessChange, err error) {
	lines := make([]byte, q.AccessBytes)
	_, err = io.ReadFull(upload{q.Body, c}, lines)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "the body ends within its tokens and policies")
	}
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(lines) {
		if len(changes) == maxAccessChanges {
			return nil, kv.NotApplied(kv.CodeTooLarge, "a restore takes at most %d changes of tokens and policies",
				maxAccessChanges)
		}
		size := int64(len(line))
		if err := c.Grow(changeBytes + parseCopies*size); err != nil {
			return nil, err
		}
		change, err := q.ParseAccess(line)
		c.Force((changeCopies - parseCopies) * size)
		if err == nil {
			err = change.Check()
		}
		if err != nil {
			e := *kv.AsError(err)
			return nil, e.Restate("line %d of the tokens and policies: %s", len(changes)+1, e.Msg)
		}
		changes = append(changes, change)
	}
	if len(changes) > 0 {
		c.record.access = &changes
	}
	return changes, nil
}

func enables(c kv.AccessChange) bool { return c.Edit != nil && c.Edit.Kind == kv.EditEnable }

// auditAccess writes the record of a restore that may have changed tokens and policies, in as many lines as they need.
func (c *Call) auditAccess(outcome string) {
	var list []string
	size := 0
	for i, change := range *c.record.access {
		text := "enable"
		if t := change.SetToken; t != nil {
			text = "token " + EscapeKey(t.Name) + " " + strings.Join(t.Policies(), ",")
		} else if p := change.SetPolicy; p != nil {
			text = "policy " + EscapeKey(p.Name)
		}
		list = append(list, clip(text, auditBytes))
		size += len(text)
		if size >= auditBytes || i == len(*c.record.access)-1 {
			c.writeRecord(outcome, c.Revision, slog.Any("access", list))
			list, size = nil, 0
		}
	}
}
