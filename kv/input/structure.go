package input

import (
	"bytes"
	"iter"
)

// Structure yields the braces, brackets, colons and commas of a JSON text that are outside its strings. It allocates nothing
// and checks no syntax, so a caller can measure a text before it decodes it.
func Structure(text []byte) iter.Seq[byte] {
	return func(yield func(byte) bool) {
		for i := 0; i < len(text); i++ {
			switch c := text[i]; c {
			case '"':
				i = stringEnd(text, i)
			case '{', '}', '[', ']', ':', ',':
				if !yield(c) {
					return
				}
			}
		}
	}
}

// stringEnd returns the index of the quote that closes the one at i, or the length of text.
func stringEnd(text []byte, i int) int {
	for {
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return len(text)
		}
		i += n + 1
		if backslashes := i - len(bytes.TrimRight(text[:i], `\`)); backslashes%2 == 0 {
			return i
		}
	}
}
