package request

import "github.com/settkv/sett/kv"

// Author is the maker of a revision. The zero value is the cluster itself.
type Author struct {
	Name  string
	Cause kv.Cause
}
