package input

import (
	"errors"
	"slices"
	"strings"
)

// Word returns s in lower case and without the blanks around it, for comparison with a fixed set of words.
func Word(s string) string { return strings.ToLower(strings.TrimSpace(s)) }

// Bool parses true, yes, on and 1, or false, no, off and 0, and the first letters t, y, f and n.
func Bool(s string) (bool, error) {
	switch Word(s) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("want true or false")
}

// OffWords turn off a limit or a timer. Accept them only for a value whose 0 has that meaning.
var OffWords = []string{"none", "never", "forever", "off", "unlimited", "disabled"}

// Off reports whether s is one of OffWords.
func Off(s string) bool { return slices.Contains(OffWords, Word(s)) }

// List splits s at commas and line ends. It removes the blanks around each item, and empty items.
func List(s string) []string {
	var items []string
	for item := range strings.FieldsFuncSeq(s, func(r rune) bool { return r == ',' || r == '\n' }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// Closest returns the first of the names of which typed is the most likely misspelling, or "". It ignores the case, and
// allows one mistake for each four letters, but at most three.
func Closest(typed string, names []string) (best string) {
	typed = strings.ToLower(typed)
	limit := min(max((len(typed)+1)/4, 1), 3)
	for _, name := range names {
		if d := distance(typed, strings.ToLower(name)); d <= limit {
			best, limit = name, d-1
		}
	}
	return best
}

// distance returns the number of typing mistakes that turn a into b. A mistake inserts, deletes or replaces a byte, or
// swaps two neighbours.
func distance(a, b string) int {
	// The distances of the last three prefixes of a to each prefix of b.
	older, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		older, last, row = last, row, older
		row[0] = i
		for j := 1; j <= len(b); j++ {
			replace := last[j-1]
			if a[i-1] != b[j-1] {
				replace++
			}
			row[j] = min(replace, last[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
