package health

import (
	"fmt"
	"hash/fnv"
	"regexp"

	"github.com/settkv/sett/kv"
)

// Row is a row of the table: one cause of the finding with its code, and the remedy.
type Row struct {
	code            kv.FindingCode
	message, remedy string
}

// Of returns the finding about a node, or about the whole cluster if node is empty. args has the values of the other
// placeholders, in the order in which they first occur.
func (r Row) Of(node string, args ...string) kv.Finding {
	f := kv.Finding{Code: r.code, Gravity: gravityOf(r.code), Node: node}
	fill := filler(node, args)
	f.Message, f.Remedy = fill(r.message), fill(r.remedy)
	if node != "" {
		hash := fnv.New64a()
		fmt.Fprintf(hash, "%q %q", r, args)
		f.Group = fmt.Sprintf("%016x", hash.Sum64())
	}
	return f
}

// Check is a row of the table for the probes, such as /readyz.
type Check struct {
	name string
	// code is empty unless probes name it in a header.
	code kv.FindingCode
	// ok is passes if the node should get requests all the same.
	ok     bool
	detail string
}

const passes, fails = true, false

// Of returns the result of a check that has found its cause. args has the values of the placeholders.
func (c Check) Of(args ...string) kv.Check {
	return kv.Check{Name: c.name, OK: c.ok, Detail: filler("", args)(c.detail), Finding: c.code}
}

// Unless is like Of, but returns a plain success if sound is set.
func (c Check) Unless(sound bool, args ...string) kv.Check {
	if sound {
		return kv.Check{Name: c.name, OK: true}
	}
	return c.Of(args...)
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// filler returns a function that replaces the placeholders in a text. A placeholder without a value stays.
func filler(node string, args []string) func(text string) string {
	values := map[string]string{"{node}": node}
	valueOf := func(name string) string {
		if value, ok := values[name]; ok {
			return value
		}
		if len(args) == 0 {
			return name
		}
		values[name], args = args[0], args[1:]
		return values[name]
	}
	return func(text string) string { return placeholder.ReplaceAllStringFunc(text, valueOf) }
}

// Text returns the message and the remedy of f, joined by a colon.
func Text(f kv.Finding) string { return f.Message + ": " + f.Remedy }
