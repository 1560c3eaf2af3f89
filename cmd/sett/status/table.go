package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
)

// Table returns the header and the rows of the nodes. Unless width is 0, the table fits into so many characters.
func Table(nodes []Node, width int) [][]string {
	header := []string{"ID", "HEALTH", "ROLE", "TERM", "LEADER", "REVISION", "KEYS", "APPLIED", "COMMIT", "LAG", "LIVE", "HISTORY", "DATA", "LOG", "OTHER", "FREE", "UPTIME", "VERSION", "LEVEL", "ENDPOINT"}
	rows := [][]string{header}
	for _, n := range nodes {
		row := n.row()
		if width > 0 {
			row[0] = shorten(cmp.Or(n.ID, n.Address()), min(40, max(width/2, 5)))
			row[1], _, _ = strings.Cut(row[1], " (")
			row[slices.Index(header, "VERSION")] = shorten(n.Version, 14)
		}
		rows = append(rows, row)
	}
	if width == 0 {
		return rows
	}
	// The columns that matter most come first.
	keep, used := map[int]bool{}, -2 // two blanks separate the columns
	for _, name := range []string{"ID", "HEALTH", "ROLE", "REVISION", "LAG", "FREE", "TERM", "DATA", "KEYS", "VERSION", "UPTIME"} {
		i, widest := slices.Index(header, name), 0
		for _, row := range rows {
			widest = max(widest, utf8.RuneCountInString(row[i]))
		}
		if keep[i] = used+2+widest <= width; keep[i] {
			used += 2 + widest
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

func (n Node) row() []string {
	s := n.Status
	if !n.hasStatus() {
		return []string{
			s.ID, n.state(), s.Role, "", "", "", "", fmt.Sprint(s.AppliedIndex), "", fmt.Sprint(n.Lag),
			"", "", "", "", "", "", "", s.Version, "", n.Address(),
		}
	}
	return []string{
		s.ID, n.state(), s.Role, fmt.Sprint(s.Term), s.Leader, fmt.Sprint(s.Revision), fmt.Sprint(s.Keys),
		fmt.Sprint(s.AppliedIndex), fmt.Sprint(s.CommitIndex), fmt.Sprint(n.Lag),
		ByteCount(s.Disk.LiveBytes), ByteCount(s.Disk.HistoryBytes),
		ByteCount(s.Disk.DataBytes), ByteCount(s.Disk.LogBytes), ByteCount(s.Disk.OtherBytes), ByteCount(s.Disk.FreeBytes),
		(time.Duration(s.UptimeS) * time.Second).String(), s.Version, fmt.Sprint(s.FeatureLevel), n.Address(),
	}
}

// ByteCount formats a size for people, with units that are powers of 1024.
func ByteCount(n uint64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	f, units := float64(n)/(1<<10), "KMGTPE"
	for f >= 1<<10 && len(units) > 1 {
		f, units = f/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f%ciB", f, units[0])
}

// Installed formats the progress of a snapshot, such as "45% of 1.2GiB".
func Installed(i *kv.Install) string {
	if i == nil {
		return ""
	}
	return fmt.Sprintf("%d%% of %s", 100*i.ReceivedBytes/max(i.TotalBytes, 1), ByteCount(i.TotalBytes))
}
