// Package author names the maker of a revision, for the gate, the log and the history.
package author

import "github.com/settkv/sett/kv"

// Author is the maker of a revision. The zero value is the cluster itself.
type Author struct {
	Name  string
	Cause kv.Cause
}
