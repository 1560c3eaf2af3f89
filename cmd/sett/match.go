package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv"
)

// matchFlag adds the flag --match, which sets *match.
func matchFlag(cmd *cobra.Command, match **kv.Patterns) {
	add := func(text string) (*kv.Patterns, error) {
		texts := append((*match).Texts(), text)
		return kv.Match(texts...), kv.CheckPatterns(texts)
	}
	cmd.Flags().Var(&parsedFlag[*kv.Patterns]{to: match, parse: add, kind: "stringArray"}, "match", matchUsage)
}

const matchUsage = "only keys that match this pattern, in which * is any text, slashes included; repeat it for several"
