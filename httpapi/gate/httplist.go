package gate

import (
	"iter"
	"slices"
	"strings"
)

// Backward yields the elements of a header's lines from the last to the first, without blanks around them. It skips empty
// elements, and separators within quotes. It reads from the end, so that an open quote which a client sent can't change the
// meaning of an element that a proxy appended.
func Backward(lines []string, separator byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, line := range slices.Backward(lines) {
			end, quoted := len(line), false
			for i := end - 1; i >= -1; i-- {
				switch {
				case i < 0 || line[i] == separator && !quoted:
					if element := strings.TrimSpace(line[i+1 : end]); element != "" && !yield(element) {
						return
					}
					end = i
				case line[i] == '"' && (!quoted || i == 0 || line[i-1] != '\\'):
					quoted = !quoted
				}
			}
		}
	}
}

// HeaderParam returns the value of a parameter in a list such as a=1;b="2", without quotes. It is empty if there is none.
func HeaderParam(list, name string) string {
	for param := range Backward([]string{list}, ';') {
		if n, value, _ := strings.Cut(param, "="); strings.EqualFold(strings.TrimSpace(n), name) {
			return strings.Trim(value, "\" \t")
		}
	}
	return ""
}
