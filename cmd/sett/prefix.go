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

func addPrefixFlag(cmd *cobra.Command, usage string) *prefixFlag {
	f := &prefixFlag{}
	cmd.Flags().VarPF(f, "prefix", "", usage).NoOptDefVal = bareFlag
	return f
}

// prefix returns the prefix from the flag or from args, which has at most one element.
func (f *prefixFlag) prefix(args []string) (string, error) {
	attached := f.given && f.value != bareFlag
	switch {
	case attached && len(args) > 0:
		return "", usagef("there are two prefixes, %q and %q; give one", f.value, args[0])
	case len(args) > 0:
		return args[0], nil
	case f.given && !attached:
		return "", usagef(`--prefix needs a prefix, such as app/; "" means all keys`)
	}
	return f.value, nil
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

// limitFlag adds --limit. The returned function returns its value, or 0 without the flag.
func limitFlag(cmd *cobra.Command, usage string) func() (uint, error) {
	limit := cmd.Flags().Uint("limit", 0, usage)
	config.DeclareDefault(cmd.Flags(), "limit", "all")
	return func() (uint, error) {
		if *limit == 0 && cmd.Flags().Changed("limit") {
			return 0, usagef("--limit 0 would list nothing: give 1 or more, or leave it out to list all")
		}
		return *limit, nil
	}
}
