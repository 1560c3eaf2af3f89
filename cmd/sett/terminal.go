package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// terminalWidth is the number of characters in a line for a terminal that does not tell its size.
const terminalWidth = 100

// width returns the number of characters in a line of output, or 0 if the output is not fitted to a terminal.
func (c *printer) width() int {
	if !isTerminal(c.app.out) || c.wide || c.output == outputRaw {
		return 0
	}
	columns, _ := screenSize(c.app.out)
	return cmp.Or(columns, terminalWidth)
}

// fit wraps a line if the output is for a terminal.
func (c *printer) fit(line string) string {
	if c.width() == 0 {
		return line
	}
	return wrap(line, min(c.width(), terminalWidth))
}

// wrap breaks text at blanks into lines of at most width characters, and indents all but the first. It does not break words.
func wrap(text string, width int) string {
	var b strings.Builder
	column := 0
	for _, word := range strings.Fields(text) {
		size := utf8.RuneCountInString(word)
		switch {
		case column == 0:
		case column+1+size > width:
			b.WriteString("\n  ")
			column = 2
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += size
	}
	return b.String()
}

// isTerminal reports whether a reader or a writer is a terminal.
func isTerminal(stream any) bool {
	if _, ok := stream.(*screen); ok {
		return true
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// readHidden reads a line from a terminal without showing it. In raw mode Ctrl+C is input, so the echo always returns.
func readHidden(in io.Reader) (string, error) {
	f, _ := in.(*os.File)
	state, err := term.MakeRaw(int(f.Fd()))
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(int(f.Fd()), state) }() // it fails only if the terminal is gone
	line, err := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{f, io.Discard}, "").ReadPassword("")
	if err != nil {
		return "", fmt.Errorf("no password was typed: %w", err)
	}
	return line, nil
}

// screenSize returns the width and the height of a terminal, or zeros if w is none.
func screenSize(w io.Writer) (columns, lines int) {
	if f, ok := verbatim(w).(*os.File); ok {
		columns, lines, _ = term.GetSize(int(f.Fd()))
	}
	return columns, lines
}
