package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv/input"
)

// auditRecord has the fields of a line of the audit log that the table shows.
type auditRecord struct {
	Time     time.Time
	Msg      string
	Token    string
	Address  string
	Method   string
	Target   string
	Query    string
	Ops      []string
	Status   int
	Outcome  string
	Revision uint64
}

func (a *app) auditCommand() *cobra.Command {
	var token string
	var from time.Time
	var refused bool
	cmd := &cobra.Command{
		Use:   "audit [FILE]",
		Short: "Print a node's audit log as a table",
		Long: `Print the audit log of a node, from its file or standard input: each request's
token, target and outcome. --output json prints the lines as they are. Lines of other logs are left
out.

  tail -f /var/log/sett/audit | sett audit --refused`,
		Args: cobra.MaximumNArgs(1),
	}
	out := a.outputFlag(cmd)
	cmd.Flags().Var((*nonEmpty)(&token), "token", "only requests with the token of this name")
	cmd.Flags().Var(parsed(&from, "", parseSince), "since",
		"only requests of the last 2h, for example, or since a time such as 2026-01-02T15:04:05Z")
	cmd.Flags().BoolVar(&refused, "refused", false, "only requests that were rejected")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 && args[0] == "" {
			return usagef("FILE is empty (is a shell variable unset?); to read standard input, leave it out")
		}
		in, err := a.openFile(cmp.Or(args...))
		if err != nil {
			return err
		}
		defer in.Close()
		known := token == ""
		err = printAudit(a.out, out.output, input.Text(in), func(r *auditRecord) bool {
			known = known || r.Token == token
			return (token == "" || r.Token == token) && (!refused || r.Outcome == "refused") && !r.Time.Before(from)
		})
		if err == nil && !known {
			return &codedError{exitNotFound, fmt.Errorf("the log has no request with the token %s", shownName(token))}
		}
		return err
	}
	return cmd
}

func parseSince(text string) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(strings.TrimSpace(text))); err == nil {
		return t, nil
	}
	d, err := input.Duration(text)
	if err != nil {
		return time.Time{}, errors.New("want a duration such as 2h, or a time such as 2026-01-02T15:04:05Z")
	}
	return time.Now().Add(-d), nil
}

// printAudit prints each record that want accepts as soon as it is read. It returns an error if in has lines, but no record.
func printAudit(out io.Writer, output string, in io.Reader, want func(*auditRecord) bool) error {
	const row = "%-20s  %-16s  %-15s  %-6s  %-6s  %-11s  %-8s  %s\n"
	if output == outputDefault || output == outputTable {
		fmt.Fprintf(out, row, "TIME", "TOKEN", "ADDRESS", "METHOD", "STATUS", "OUTCOME", "REVISION", "TARGET")
	}
	lines, records := 0, 0
	s := bufio.NewScanner(in)
	s.Buffer(nil, 8<<20) // a node writes shorter lines
	for ; s.Scan(); lines++ {
		var r auditRecord
		if json.Unmarshal(s.Bytes(), &r) != nil || r.Msg != "audit" {
			continue
		}
		records++
		if !want(&r) {
			continue
		}
		target, revision := r.Target, "-"
		if r.Query != "" {
			target += "?" + r.Query
		}
		if len(r.Ops) > 0 {
			target += " " + r.Ops[0]
		}
		if len(r.Ops) > 1 {
			target += ", …"
		}
		if r.Revision != 0 {
			revision = strconv.FormatUint(r.Revision, 10)
		}
		cells := []any{
			r.Time.UTC().Format(time.RFC3339), cmp.Or(r.Token, "-"), r.Address, r.Method, strconv.Itoa(r.Status), r.Outcome, revision, target,
		}
		format := row
		switch output {
		case outputJSON:
			format, cells = "%s\n", []any{s.Bytes()}
		case outputRaw:
			format = strings.Repeat("%s\t", len(cells)-1) + "%s\n"
		}
		if _, err := fmt.Fprintf(out, format, cells...); err != nil {
			return err
		}
	}
	if err := s.Err(); err != nil {
		return fmt.Errorf("read line %d of the audit log: %w", lines+1, err)
	}
	if lines > 0 && records == 0 {
		return errors.New("the input has no audit records; name the file that the node's audit-log setting names")
	}
	return nil
}
