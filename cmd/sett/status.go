package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/advice"
)

func (a *app) statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show each node's role, term, lag, disk use and health",
		Long: `Show the status of every endpoint and of every other member. One endpoint is enough: its
node collects the status of the others. Below the table is the reason why a node is not
ready, and what to do.

On a terminal the table has the columns that fit into 100 characters. In a pipe, and with
--output wide, it has all.`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		s, err := conn.survey(ctx, cl)
		if err != nil {
			return err
		}
		nodes := conn.nodes(ctx, s, false)
		warnings := append(s.conflicts(), divergences(nodes)...)
		reasons := conn.output != outputJSON && conn.output != outputRaw
		if reasons { // the reasons below the table need no repetition
			warnings = slices.DeleteFunc(warnings, func(w string) bool {
				return slices.ContainsFunc(nodes, func(n nodeHealth) bool { return n.Reason == w })
			})
		}
		defer conn.warn(warnings)
		if err := conn.printTable(nodes, statusTable(nodes, conn.narrow())); err != nil || !reasons {
			return err
		}
		return conn.printReasons(nodes)
	})
}

// terminalWidth is the number of characters in a line for a terminal.
const terminalWidth = 100

// narrow reports whether the output is for a terminal, and must fit into terminalWidth.
func (c *connection) narrow() bool { return isTerminal(c.app.out) && !c.wide && c.output != outputRaw }

// statusTable returns the header and the rows of the nodes. If narrow is set, the table fits into terminalWidth.
func statusTable(nodes []nodeHealth, narrow bool) [][]string {
	header := []string{"ID", "HEALTH", "ROLE", "TERM", "LEADER", "REVISION", "KEYS", "APPLIED", "COMMIT", "LAG", "LIVE", "HISTORY", "DATA", "LOG", "OTHER", "FREE", "UPTIME", "VERSION", "LEVEL", "ENDPOINT"}
	rows := [][]string{header}
	for _, n := range nodes {
		row := n.row()
		if narrow {
			row[0] = shorten(cmp.Or(n.ID, n.Endpoint), 40)
			if n.Health != healthReady && n.Health != healthNotReady {
				row[1] = unreachable
			}
			row[slices.Index(header, "VERSION")] = shorten(n.Version, 14)
		}
		rows = append(rows, row)
	}
	if !narrow {
		return rows
	}
	// The columns that matter most come first.
	keep, used := map[int]bool{}, -2 // two blanks separate the columns
	for _, name := range []string{"ID", "HEALTH", "ROLE", "REVISION", "LAG", "FREE", "TERM", "DATA", "KEYS", "VERSION", "UPTIME"} {
		i, width := slices.Index(header, name), 0
		for _, row := range rows {
			width = max(width, utf8.RuneCountInString(row[i]))
		}
		if keep[i] = used+2+width <= terminalWidth; keep[i] {
			used += 2 + width
		}
	}
	for r, row := range rows {
		rows[r] = nil
		for i, cell := range row {
			if keep[i] {
				rows[r] = append(rows[r], cell)
			}
		}
	}
	return rows
}

// shorten replaces the middle of a text of more than most characters by an ellipsis. Names of nodes often differ only at their end.
func shorten(text string, most int) string {
	r := []rune(text)
	if len(r) <= most {
		return text
	}
	head := (most - 3) / 2
	return string(r[:head]) + "..." + string(r[len(r)-(most-3-head):])
}

// printReasons prints below the table why nodes are not ready. The reasons are too long for a
// column.
func (c *connection) printReasons(nodes []nodeHealth) error {
	text := ""
	for _, n := range nodes {
		name := cmp.Or(n.ID, n.Endpoint)
		if n.Reason != "" {
			text += "\n" + c.fit(name+" is "+n.Health+": "+advice.OneLine(n.Reason)) + "\n"
		}
		if n.Note != "" {
			text += "\n" + c.fit(name+" "+advice.OneLine(n.Note)) + "\n"
		}
	}
	return c.app.write([]byte(text))
}

// fit wraps a line if the output is for a terminal.
func (c *connection) fit(line string) string {
	if !c.narrow() {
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

func (n nodeHealth) row() []string {
	s := n.Status
	if !n.hasStatus() {
		return []string{s.ID, n.Health, s.Role, "", "", "", "", fmt.Sprint(s.AppliedIndex), "", fmt.Sprint(n.Lag), "", "", "", "", "", "", "", s.Version, "", n.Endpoint}
	}
	return []string{
		s.ID, n.Health, s.Role, fmt.Sprint(s.Term), s.Leader, fmt.Sprint(s.Revision), fmt.Sprint(s.Keys), fmt.Sprint(s.AppliedIndex),
		fmt.Sprint(s.CommitIndex), fmt.Sprint(n.Lag), byteCount(s.Disk.LiveBytes), byteCount(s.Disk.HistoryBytes),
		byteCount(s.Disk.DataBytes), byteCount(s.Disk.LogBytes), byteCount(s.Disk.OtherBytes), byteCount(s.Disk.FreeBytes),
		(time.Duration(s.UptimeS) * time.Second).String(), s.Version, fmt.Sprint(s.FeatureLevel), n.Endpoint,
	}
}

// byteCount formats a size for people, with units that are powers of 1024.
func byteCount(n uint64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	f, units := float64(n)/(1<<10), "KMGTPE"
	for f >= 1<<10 && len(units) > 1 {
		f, units = f/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f%ciB", f, units[0])
}
