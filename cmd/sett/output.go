package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/wire"
)

// The output formats. With the default, "", a command prints a table, a sentence, or for a value
// its bytes.
const (
	outputDefault = ""
	outputTable   = "table"
	outputJSON    = "json"
	outputRaw     = "raw"
)

// printer prints the results of a command in the format of --output.
type printer struct {
	app    *app
	output string
	// wide means --output wide. output is outputTable then, so only the commands with a narrow table know that format.
	wide bool
}

// outputValue is a printer as the value of --output.
type outputValue printer

func (v *outputValue) String() string { return v.output }
func (v *outputValue) Type() string   { return "string" }

// Set accepts any text. outputFlag rejects unknown formats, including those from the environment.
func (v *outputValue) Set(text string) error {
	v.output, v.wide = input.Word(text), input.Word(text) == "wide"
	if v.wide {
		v.output = outputTable
	}
	return nil
}

func (a *app) outputFlag(cmd *cobra.Command) *printer {
	v := &outputValue{app: a}
	_ = v.Set(a.getenv("SETT_OUTPUT")) // never fails
	cmd.Flags().VarP(v, "output", "o", "output format: table, wide (a table with all columns), json or raw (environment: SETT_OUTPUT)")
	prepare(cmd, func([]string) error {
		if !slices.Contains([]string{outputDefault, outputTable, outputJSON, outputRaw}, v.output) {
			return usagef("bad value %q for --output (or SETT_OUTPUT): want table, wide, json or raw", v.output)
		}
		return nil
	})
	return (*printer)(v)
}

// printf writes to standard output.
func (a *app) printf(format string, args ...any) error {
	return a.write(fmt.Appendf(nil, format, args...))
}

// write writes data to standard output.
func (a *app) write(data []byte) error {
	_, err := a.out.Write(data)
	return err
}

// printJSON writes v as one line.
func (c *printer) printJSON(v any) error {
	data, err := wire.Marshal(v)
	if err != nil {
		return err
	}
	return c.app.printf("%s\n", data)
}

// printTable prints v as JSON, or else rows in columns. The first row is the header. Raw output has no header, and
// tabs separate its cells.
func (c *printer) printTable(v any, rows [][]string) error {
	switch c.output {
	case outputJSON:
		return c.printJSON(v)
	case outputRaw:
		for _, row := range rows[1:] {
			if err := c.app.printf("%s\n", strings.Join(row, "\t")); err != nil {
				return err
			}
		}
		return nil
	}
	tw := tabwriter.NewWriter(c.app.out, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = cmp.Or(cell, "-")
		}
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	return tw.Flush()
}

// printResult prints the result of a command: v as JSON, raw as raw output, or else the sentence.
func (c *printer) printResult(v, raw any, sentence string) error {
	switch c.output {
	case outputJSON:
		return c.printJSON(v)
	case outputRaw:
		return c.app.printf("%v\n", raw)
	}
	return c.app.printf("%s\n", sentence)
}

// printDone prints v as JSON, or else the formatted sentence.
func (c *printer) printDone(v any, format string, args ...any) error {
	sentence := fmt.Sprintf(format, args...)
	return c.printResult(v, sentence, sentence)
}

func (c *printer) printWrite(verb string, r client.WriteResult) error {
	v := struct {
		Revision uint64 `json:"revision"`
		Created  bool   `json:"created"`
	}{uint64(r.Revision), r.Created}
	return c.printResult(v, r.Revision, fmt.Sprintf("%s at revision %d", verb, r.Revision))
}

// warn prints warnings about the cluster to standard error.
func (c *printer) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(c.app.err, c.fit("sett: warning: "+advice.OneLine(w)))
	}
}

// terminalWidth is the number of characters in a line for a terminal.
const terminalWidth = 100

// width returns the number of characters in a line of output, or 0 if the output is not fitted to a terminal.
func (c *printer) width() int {
	if !isTerminal(c.app.out) || c.wide || c.output == outputRaw {
		return 0
	}
	return terminalWidth
}

// fit wraps a line if the output is for a terminal.
func (c *printer) fit(line string) string {
	if c.width() == 0 {
		return line
	}
	return wrap(line, terminalWidth)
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

// progress returns a writer that counts its bytes and shows them in a progress bar on standard
// error, if that is a terminal. size is the expected number of bytes, or -1 if unknown. done
// removes the bar.
func (a *app) progress(what string, size int64) (w io.Writer, done func()) {
	if !isTerminal(a.err) {
		return io.Discard, func() {}
	}
	bar := a.bytesBar(what, size)
	return bar, func() { _ = bar.Finish() } // an error affects only the display
}

// bytesBar returns a bar that counts bytes. size is -1 if it is unknown.
func (a *app) bytesBar(what string, size int64) *progressbar.ProgressBar {
	return a.progressBar(what, size, progressbar.OptionShowBytes(true))
}

// keysBar returns a bar that counts keys. total is -1 if it is unknown.
func (a *app) keysBar(total int64) *progressbar.ProgressBar {
	return a.progressBar("keys", total, progressbar.OptionShowBytes(false))
}

// progressBar returns a bar on standard error, or an invisible one if that is no terminal. unit says how it shows its number.
func (a *app) progressBar(what string, size int64, unit progressbar.Option) *progressbar.ProgressBar {
	w := io.Discard
	if isTerminal(a.err) {
		w = a.err
	}
	return progressbar.NewOptions64(size, unit,
		progressbar.OptionSetWriter(w),
		progressbar.OptionShowCount(),
		progressbar.OptionShowTotalBytes(size >= 0),
		progressbar.OptionSetDescription(what),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetSpinnerChangeInterval(0), // the library's timer reads the bar without its lock
		progressbar.OptionClearOnFinish(),
	)
}

// isTerminal reports whether a reader or a writer is a terminal.
func isTerminal(stream any) bool {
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

// screenLines returns the height of a terminal, or 0 if w is none.
func screenLines(w io.Writer) (lines int) {
	if f, ok := w.(*os.File); ok {
		_, lines, _ = term.GetSize(int(f.Fd()))
	}
	return lines
}

// warnOf prints each warning that is not empty to standard error.
func (a *app) warnOf(warnings ...string) {
	for _, w := range warnings {
		if w != "" {
			fmt.Fprintln(a.err, "sett: warning: "+w)
		}
	}
}

// warnPrefix warns about a likely mistake in a prefix. Call it if no key has the prefix.
func (a *app) warnPrefix(prefix string) { a.warnOf(advice.PrefixMistake(prefix)) }

// isOutput reports whether name means standard output. A command that writes its data there must print nothing else.
func isOutput(name string) bool {
	return slices.Contains([]string{"-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, name)
}

// local returns an error if name is the address of a bucket. As a path, s3://BUCKET would be a directory on this machine.
func local(name string) error {
	if target.Remote(name) {
		return usagef("%s is in a bucket, but this command writes to a path on this machine", name)
	}
	return nil
}
