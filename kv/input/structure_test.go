package input_test

import (
	"slices"
	"testing"

	"github.com/settkv/sett/kv/input"
)

func TestStructureSkipsStrings(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": [1, {}], "b": null}`: `{:[,{}],:}`, `["{", "\"[", "\\", {"\\\":": ""}]`: `[,,,{:}]`, `{"open: [`: `{`, `["`: `[`, ``: ``,
	} {
		if got := string(slices.Collect(input.Structure([]byte(text)))); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
