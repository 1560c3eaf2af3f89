package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/target"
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

// writeVerbatim is like write, but a terminal receives control characters too.
func (a *app) writeVerbatim(data []byte) error {
	_, err := verbatim(a.out).Write(data)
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
	for _, row := range rows[min(1, len(rows)):] {
		for i, cell := range row {
			row[i] = c.app.listed(cell)
		}
	}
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
		fmt.Fprintln(c.app.err, c.fit("sett: warning: "+cli.OneLine(w)))
	}
}

// warnOf prints a warning to standard error.
func (a *app) warnOf(text string) { fmt.Fprintln(a.err, "sett: warning: "+text) }

// noMatch returns the error for a filter that matches no key. It names a likely mistake in the prefix.
func noMatch(prefix string) error {
	if mistake := cli.PrefixMistake(prefix); mistake != "" {
		return kv.Errorf(kv.CodeNotFound, "no key matches: %s", mistake)
	}
	return kv.Errorf(kv.CodeNotFound, "no key matches")
}

// isOutput reports whether name means standard output. A command that writes its data there must print nothing else.
func isOutput(name string) bool {
	return slices.Contains([]string{"-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, name)
}

// local returns an error if name is the address of a bucket. As a path, s3://BUCKET would be a directory on this machine.
func local(name string) error {
	if target.Remote(name) || strings.HasPrefix(name, "gs://") {
		return usagef("%s is in a bucket, but this command writes to a path on this machine", name)
	}
	return nil
}
