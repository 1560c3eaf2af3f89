package config

import (
	"cmp"
	"fmt"
	"io"
	"text/tabwriter"
)

// Print writes a table of all settings with their values and sources, and says which have no effect. Secrets are
// redacted.
func (l *Loaded) Print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "SETTING\tVALUE\tSOURCE")
	for _, s := range table() {
		fmt.Fprintf(tw, "%s\t%s\t%s", s.name, cmp.Or(s.binding.show(&l.Config), "-"), l.sources[s.name])
		if s.idle.holds != nil && s.idle.holds(&l.Config) {
			fmt.Fprintf(tw, "\tno effect: %s", s.idle.reason)
		}
		fmt.Fprintln(tw)
	}
	return tw.Flush()
}
