package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv"
)

// matchFlag adds the flag --match, which sets *match.
func matchFlag(cmd *cobra.Command, match **kv.Patterns) {
	cmd.Flags().Var(patterns{match}, "match", matchUsage)
}

const matchUsage = "only keys that match this pattern, in which * is any text, slashes included; repeat it for several"

// patterns is the value of --match.
type patterns struct{ match **kv.Patterns }

func (p patterns) String() string { return strings.Join((*p.match).Texts(), ",") }
func (patterns) Type() string     { return "stringArray" }

func (p patterns) Set(text string) error {
	texts := append((*p.match).Texts(), text)
	*p.match = kv.Match(texts...)
	return kv.CheckPatterns(texts)
}
