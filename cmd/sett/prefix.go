package main

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
)

// bareFlag is the value of --prefix when it is written without "=".
const bareFlag = "PREFIX"

// prefixFlag is --prefix of a command that reads. It takes no value unless it is written with "=", and turns the command's
// argument into a prefix. So all usual forms work: --prefix app/, --prefix=app/, and etcdctl's app/ --prefix.
type prefixFlag struct {
	given bool
	value string
}

func (f *prefixFlag) String() string { return "" }
func (f *prefixFlag) Type() string   { return "" }

func (f *prefixFlag) Set(v string) error {
	f.given, f.value = true, v
	return nil
}

// addPrefixFlag adds --prefix. When cmd runs, the value is the prefix from the flag or from the only argument.
func addPrefixFlag(cmd *cobra.Command, usage string) *prefixFlag {
	f := &prefixFlag{}
	cmd.Flags().VarPF(f, "prefix", "", usage).NoOptDefVal = bareFlag
	prepare(cmd, func(args []string) error {
		switch attached := f.given && f.value != bareFlag; {
		case attached && len(args) > 0:
			return usagef("there are two prefixes, %q and %q; give one", f.value, args[0])
		case len(args) > 0:
			f.value = args[0]
		case f.given && !attached:
			return usagef(`--prefix needs a prefix, such as app/; "" means all keys`)
		}
		return nil
	})
	return f
}

// withPrefixAdvice points to --prefix if err says that a key is absent, and the key looks like a prefix. verb says what the command does.
func withPrefixAdvice(err error, key, verb string) error {
	if !errors.Is(err, kv.ErrNotFound) || !strings.Contains(key, "*") && !strings.HasSuffix(key, "/") {
		return err
	}
	e := *kv.AsError(err)
	e.Msg += "; KEY names one key and has no wildcards: --prefix " + verb + " all keys with a prefix"
	return &e
}

// limitFlag adds --limit. Its value is 0 without the flag.
func limitFlag(cmd *cobra.Command, usage string) *uint {
	limit := cmd.Flags().Uint("limit", 0, usage)
	config.DeclareDefault(cmd.Flags(), "limit", "all")
	prepare(cmd, func([]string) error {
		if *limit == 0 && cmd.Flags().Changed("limit") {
			return usagef("--limit 0 would list nothing: give 1 or more, or leave it out to list all")
		}
		return nil
	})
	return limit
}
