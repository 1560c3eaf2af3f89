package restore

// An objection is an effect of a transfer that its user probably does not want. The plan, a source and a merge all
// raise them, and Options.Refuse turns them into one refusal before the first change. --force accepts them all.
//
// For example, a cluster with 900 keys gets the JSON of sett get --prefix shop/. The plan objects that the input may
// lack keys, which a restore would delete. With --force it runs, and the objection is shown as a note.

import (
	"errors"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Kind is the kind of a message.
type Kind int

// The kinds.
const (
	// Note describes the transfer.
	Note Kind = iota
	// Warning describes a fault of the source or the destination, which the transfer does not cause.
	Warning
	// Objection describes an unwanted effect of the transfer.
	Objection
)

// Message is a sentence for the user.
type Message struct {
	Text string
	Kind Kind
}

// Messages are shown in their order.
type Messages []Message

// Note adds a note.
func (m *Messages) Note(text string) { *m = append(*m, Message{text, Note}) }

// Warn adds a warning.
func (m *Messages) Warn(text string) { *m = append(*m, Message{text, Warning}) }

// Object adds an objection.
func (m *Messages) Object(text string) { *m = append(*m, Message{text, Objection}) }

// about adds a message that ends with the names, unless there are none.
func (m *Messages) about(k Kind, text string, names []string) {
	shown := make([]string, len(names))
	for i, name := range names {
		shown[i] = input.Printable(name)
	}
	if len(shown) > 0 {
		*m = append(*m, Message{text + ": " + strings.Join(shown, ", "), k})
	}
}

// The marks of refusals.
var (
	// ErrUsage marks options that don't suit the source.
	ErrUsage = errors.New("wrong options")
	// ErrKeysDiffer marks a refusal that State.SameKeys would lift. That fact is costly, so it is fetched only then.
	ErrKeysDiffer = errors.New("the keys may differ")
	// ErrOpensData marks a refusal that Options.AllowOpen would lift.
	ErrOpensData = errors.New("protected data would be open")
	// ErrObjections marks a refusal that Options.Force would lift.
	ErrObjections = errors.New("the transfer has unwanted effects")
)

// RefusalError is the error of a rule. Nothing has changed.
type RefusalError struct {
	text string
	mark error // may be nil
}

func (r RefusalError) Error() string { return r.text }
func (r RefusalError) Unwrap() error { return r.mark }

// Usage returns an error with the text that matches ErrUsage.
func Usage(text string) error { return RefusalError{text, ErrUsage} }

// Refuse returns a RefusalError if the messages have objections, unless the transfer is forced or a dry run.
func (o Options) Refuse(messages Messages) error {
	var texts []string
	for _, m := range messages {
		if m.Kind == Objection {
			texts = append(texts, m.Text)
		}
	}
	if len(texts) == 0 || o.Force || o.DryRun {
		return nil
	}
	all := strings.Join(texts, ". Also, ")
	return RefusalError{"nothing was changed: " + all + ". To go on anyway, give --force", ErrObjections}
}

// NoMatch returns the RefusalError of a prefix that selects no key of the source. It matches kv.ErrNotFound.
func NoMatch(prefix, advice string) error {
	e := kv.NotApplied(kv.CodeNotFound, "nothing was changed: the input has no key with the prefix %q%s", prefix, advice)
	return RefusalError{e.Error(), e}
}
