package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// screen writes to a terminal, and turns control characters into text.
//
// Keys and names come from other users, and a terminal executes the escape codes in them: a key with ESC [2J clears
// the window. So both output streams of every command pass through a screen, which shows that key as \u001b[2J. The
// notation is that of JSON, so JSON output keeps its meaning. Tabs and line feeds pass; app.listed quotes them.
type screen struct {
	terminal io.Writer

	mu      sync.Mutex
	partial []byte // the beginning of a character that the next Write completes
}

// screenOf returns a screen if w is a terminal, and else w.
func screenOf(w io.Writer) io.Writer {
	if !isTerminal(w) {
		return w
	}
	return &screen{terminal: verbatim(w)}
}

// verbatim returns the stream behind a screen, or else w. It is for values, cursor movements and child processes.
func verbatim(w io.Writer) io.Writer {
	if s, ok := w.(*screen); ok {
		return s.terminal
	}
	return w
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = append(s.partial, p...)
	text := make([]byte, 0, len(s.partial))
	for utf8.FullRune(s.partial) {
		r, size := utf8.DecodeRune(s.partial)
		switch {
		case r == utf8.RuneError && size == 1:
			text = fmt.Appendf(text, `\x%02x`, s.partial[0])
		case isControl(r) && r != '\n' && r != '\t':
			text = fmt.Appendf(text, `\u%04x`, r)
		default:
			text = utf8.AppendRune(text, r)
		}
		s.partial = s.partial[size:]
	}
	if _, err := s.terminal.Write(text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isControl reports whether r commands a terminal, or changes the direction of the text around it.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// listed returns a name for a line or a cell of standard output. For a terminal it quotes a name with control
// characters, so that one name can't look like several.
func (a *app) listed(name string) string {
	if _, ok := a.out.(*screen); ok && (strings.ContainsFunc(name, isControl) || !utf8.ValidString(name)) {
		return strconv.Quote(name)
	}
	return name
}
