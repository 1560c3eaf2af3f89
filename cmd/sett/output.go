package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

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
