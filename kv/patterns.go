package kv

import (
	"slices"
	"strings"
)

// The limits of the patterns of a read, a watch or a delete. Each pattern is tried on every key of the range.
const (
	maxPatterns     = 100
	maxPatternBytes = 4 << 10
)

// Patterns selects the keys that match one of some patterns. It is immutable. A nil *Patterns selects all keys.
type Patterns struct {
	texts  []string
	parsed []pattern
}

// Match returns the Patterns with these texts, or nil if there are none. A pattern describes a whole key. In it,
// * stands for any bytes, slashes included, and a backslash makes the next byte literal.
func Match(texts ...string) *Patterns {
	if len(texts) == 0 {
		return nil
	}
	p := &Patterns{texts: slices.Sorted(slices.Values(texts))}
	for _, text := range p.texts {
		p.parsed = append(p.parsed, parsePattern(text))
	}
	return p
}

// CheckPatterns rejects texts for Match that are empty, too many or too long.
func CheckPatterns(texts []string) error {
	switch {
	case slices.Contains(texts, ""):
		return Errorf(CodeInvalidArgument, "a pattern is empty, and would match no key")
	case len(texts) > maxPatterns || len(strings.Join(texts, "")) > maxPatternBytes:
		return Errorf(CodeInvalidArgument, "there may be %d patterns at most, with %d bytes together",
			maxPatterns, maxPatternBytes)
	}
	return nil
}

// Texts returns the texts of the patterns, sorted. The result is nil only if p is nil.
func (p *Patterns) Texts() []string {
	switch {
	case p == nil:
		return nil
	case len(p.texts) == 0: // the zero value matches no key, so it must not pass for nil
		return []string{""}
	}
	return slices.Clone(p.texts)
}

// Matches reports whether p selects key.
func (p *Patterns) Matches(key string) bool {
	return p == nil || slices.ContainsFunc(p.parsed, func(one pattern) bool { return one.matches(key) })
}

// Narrow returns the part of r whose keys begin with the text that all patterns begin with. It may be empty.
func (p *Patterns) Narrow(r Range) Range {
	if p == nil || len(p.parsed) == 0 {
		return r
	}
	prefix := p.parsed[0][0]
	for _, one := range p.parsed {
		prefix = commonPrefix(prefix, one[0])
	}
	return r.intersect(PrefixRange(prefix))
}

// intersect returns the keys that lie in both ranges. The result may be empty.
func (r Range) intersect(other Range) Range {
	r.Start = max(r.Start, other.Start)
	if other.End != "" && (r.End == "" || other.End < r.End) {
		r.End = other.End
	}
	return r
}

func commonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

// pattern has the texts before, between and after the stars.
type pattern []string

func parsePattern(text string) (p pattern) {
	var part []byte
	for i := 0; i < len(text); i++ {
		if text[i] == '*' {
			if len(p) == 0 || len(part) > 0 { // adjacent stars are one
				p, part = append(p, string(part)), nil
			}
			continue
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		part = append(part, text[i])
	}
	return append(p, string(part))
}

// keys returns the range in which p can match.
func (p pattern) keys() Range {
	if len(p) == 1 {
		return Range{Start: p[0], End: p[0] + "\x00"}
	}
	return PrefixRange(p[0])
}

func (p pattern) matches(key string) bool {
	if len(p) == 1 {
		return key == p[0]
	}
	key, ok := strings.CutPrefix(key, p[0])
	for i := 1; ok && i < len(p)-1; i++ {
		_, key, ok = strings.Cut(key, p[i])
	}
	return ok && strings.HasSuffix(key, p[len(p)-1])
}
