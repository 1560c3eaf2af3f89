package config

import (
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

// spelling reduces the names that a setting has as a flag, a variable and a key to one.
func spelling(name string) string {
	name = strings.NewReplacer("_", "-", ".", "-", " ", "-").Replace(strings.ToLower(strings.TrimSpace(name)))
	return strings.TrimPrefix(strings.TrimLeft(name, "-"), "sett-")
}

// suggestion returns the end of an error message that proposes a similar name, or "".
func suggestion(unknown string, known []string) string {
	if best := similar(unknown, known); best != "" {
		return "; did you mean " + best + "?"
	}
	return ""
}

// similar returns the known name of which the unknown one is a misspelling, or "".
func similar(unknown string, known []string) string {
	var spelled []string
	for _, name := range known {
		spelled = append(spelled, spelling(name))
	}
	if i := slices.Index(spelled, input.Closest(spelling(unknown), spelled)); i >= 0 {
		return known[i]
	}
	return ""
}
