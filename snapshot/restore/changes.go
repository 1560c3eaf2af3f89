package restore

import "github.com/settkv/sett/kv"

// Action is what a transfer does to one key.
type Action string

// The actions.
const (
	Add    Action = "add"
	Change Action = "change"
	Delete Action = "delete"
	// Conflict leaves a key as it is, because both sides have changed it, or may have.
	Conflict Action = "conflict"
)

// Found is called once for each key that differs. Outside a dry run, the action is the one that was taken.
type Found func(key string, a Action)

// Changes counts the keys of a transfer that changes single keys.
type Changes struct {
	Added, Changed, Deleted, Conflicts uint64
	// Compared is the number of keys that were looked at, on either side.
	Compared uint64
	// Loaded replaces Added and Changed for a bulk load. Equal counts the puts that it has left out, because they would
	// change nothing.
	Loaded, Equal uint64
	// Skipped is the number of the source's keys that were left out, such as leased ones.
	Skipped uint64
	// Expired is the number of lines among Skipped whose keys had expired. Only a bulk load of JSON counts them.
	Expired uint64
	// Revision is one at which all changes are applied.
	Revision kv.Revision
	// Messages are shown by the Job, which leaves out those that a preview has shown.
	Messages
}

// Count counts one key.
func (c *Changes) Count(a Action) {
	switch a {
	case Add:
		c.Added++
	case Change:
		c.Changed++
	case Delete:
		c.Deleted++
	case Conflict:
		c.Conflicts++
	}
}
