package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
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

// outputValue is the value of --output. It stores "wide" as outputTable and sets wide, so that only the commands with a
// narrow table need to know that format.
type outputValue struct {
	format *string
	wide   *bool
}

func (v outputValue) String() string { return *v.format }
func (v outputValue) Type() string   { return "string" }

// Set accepts any text. checkOutput rejects unknown formats, including those from the environment.
func (v outputValue) Set(text string) error {
	*v.format = strings.ToLower(strings.TrimSpace(text))
	if *v.wide = *v.format == "wide"; *v.wide {
		*v.format = outputTable
	}
	return nil
}

// outputFlag adds --output to a command that has one form of table.
func (a *app) outputFlag(cmd *cobra.Command, output *string) {
	a.addOutputFlag(cmd, outputValue{output, new(bool)})
}

func (a *app) addOutputFlag(cmd *cobra.Command, v outputValue) {
	_ = v.Set(a.getenv("SETT_OUTPUT")) // never fails
	cmd.Flags().VarP(v, "output", "o", "output format: table, wide (a table with all columns), json or raw (environment: SETT_OUTPUT)")
}

func checkOutput(output string) error {
	if !slices.Contains([]string{outputDefault, outputTable, outputJSON, outputRaw}, output) {
		return usagef("bad value %q for --output (or SETT_OUTPUT): want table, wide, json or raw", output)
	}
	return nil
}

// printJSON writes v as one line.
func printJSON(w io.Writer, v any) error {
	data, err := wire.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(data, '\n'))
	return err
}

// printTable prints rows in columns. The first row is the header. Raw output has no header, and
// tabs separate its cells.
func printTable(w io.Writer, output string, rows [][]string) error {
	if output == outputRaw {
		for _, row := range rows[1:] {
			if _, err := fmt.Fprintln(w, strings.Join(row, "\t")); err != nil {
				return err
			}
		}
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			if cell == "" {
				row[i] = "-"
			}
		}
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	return tw.Flush()
}

// printResult prints the result of a command: v as JSON, raw as raw output, or else the sentence.
func (c *connection) printResult(v, raw any, sentence string) error {
	switch c.output {
	case outputJSON:
		return printJSON(c.app.out, v)
	case outputRaw:
		_, err := fmt.Fprintln(c.app.out, raw)
		return err
	}
	_, err := fmt.Fprintln(c.app.out, sentence)
	return err
}

// printDone prints v as JSON, or else the formatted sentence.
func (c *connection) printDone(v any, format string, args ...any) error {
	sentence := fmt.Sprintf(format, args...)
	return c.printResult(v, sentence, sentence)
}

func (c *connection) printWrite(verb string, r client.WriteResult) error {
	v := struct {
		Revision uint64 `json:"revision"`
		Created  bool   `json:"created"`
	}{uint64(r.Revision), r.Created}
	return c.printResult(v, r.Revision, fmt.Sprintf("%s at revision %d", verb, r.Revision))
}
