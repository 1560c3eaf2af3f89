package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// prepare adds a step that checks flags or reads input before cmd runs. The steps run in order, until one fails.
func prepare(cmd *cobra.Command, step func(args []string) error) {
	earlier := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if earlier != nil {
			if err := earlier(cmd, args); err != nil {
				return err
			}
		}
		return step(args)
	}
}

// refuseSlip returns a usage error for a likely mistake, unless mistake is "" or the command line has --.
func refuseSlip(cmd *cobra.Command, mistake string) error {
	if mistake == "" || cmd.ArgsLenAtDash() >= 0 {
		return nil
	}
	return usagef("%s; if you mean it, add -- after the flags", mistake)
}

// checkPrefixes checks the values of a --prefix that may be repeated, in a command that also has --match.
func checkPrefixes(cmd *cobra.Command, prefixes []string) error {
	if slices.Contains(prefixes, "") {
		return usagef(`bad value "" for --prefix: it is empty; give it a value, or leave the flag out`)
	}
	if strings.Contains(strings.Join(prefixes, ""), "*") {
		return refuseSlip(cmd, "in --prefix, * is an ordinary character, and --match takes a pattern")
	}
	return nil
}

// nonEmpty is the value of a flag that must not be empty. An empty value is most likely an unset shell variable. Taken as
// a missing flag, it could restore all keys instead of those with a prefix, write a backup without encryption, or run the
// command of a watch for every key.
type nonEmpty string

func (s *nonEmpty) String() string { return string(*s) }
func (s *nonEmpty) Type() string   { return "string" }

func (s *nonEmpty) Set(v string) error {
	if v == "" {
		return errors.New("it is empty; give it a value (is a shell variable unset?)")
	}
	*s = nonEmpty(v)
	return nil
}

// parsedFlag is the value of a flag whose text is checked and converted while the command line is parsed.
type parsedFlag[T any] struct {
	to         *T
	parse      func(string) (T, error)
	kind, text string
}

// parsed returns the value of a flag that sets *to. It has no default if initial is "".
func parsed[T any](to *T, initial string, parse func(string) (T, error)) *parsedFlag[T] {
	f := &parsedFlag[T]{to: to, parse: parse, kind: "string"}
	if initial != "" {
		_ = f.Set(initial) // a default is valid
	}
	return f
}

func (f *parsedFlag[T]) String() string { return f.text }
func (f *parsedFlag[T]) Type() string   { return f.kind }

func (f *parsedFlag[T]) Set(text string) (err error) {
	f.text = text
	*f.to, err = f.parse(text)
	return err
}

// between returns the value of a flag that takes a number from low to high. *to has the default.
func between(to *int, low, high int) *parsedFlag[int] {
	return &parsedFlag[int]{to: to, kind: "int", text: strconv.Itoa(*to), parse: func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		switch {
		case err == nil && n >= low && n <= high:
			return n, nil
		case high == math.MaxInt:
			return 0, fmt.Errorf("want %d or more", low)
		}
		return 0, fmt.Errorf("want %d to %d", low, high)
	}}
}

// onceFlag adds the flag --idempotency-key to a write.
func onceFlag(cmd *cobra.Command, key *string) {
	cmd.Flags().Var(parsed(key, "", onceKey), "idempotency-key", "idempotency key: a retry with the same key returns "+
		"the first result and changes nothing; without it, each run has a new key")
}

// onceKey checks the value of --idempotency-key. It must not be empty, for example because of an unset shell variable:
// the client would generate a random key, and a retried command would write a second time.
func onceKey(v string) (string, error) {
	if v == "" || len(v) > kv.MaxOnceKeyBytes || strings.ContainsFunc(v, unicode.IsControl) {
		return "", fmt.Errorf("want 1 to %d bytes, and no control characters", kv.MaxOnceKeyBytes)
	}
	return v, nil
}

// setter returns a function that parses a text into an optional value.
func setter[T any](to **T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		v, err := parse(text)
		*to = &v
		return err
	}
}

// positive parses a duration that is not 0.
func positive(text string) (time.Duration, error) {
	d, err := input.Duration(text)
	if err == nil && d == 0 {
		err = errors.New("want more than 0")
	}
	return d, err
}

// positiveDuration is positive for a text that an argument or a variable may give too.
func positiveDuration(flag, text string) (time.Duration, error) {
	d, err := positive(text)
	if err != nil {
		return 0, usagef("bad value %q for %s: %w", text, flag, err)
	}
	return d, nil
}

// consistencyFlag adds --consistency, which sets o.Consistency.
func consistencyFlag(cmd *cobra.Command, o *kv.ReadOptions) {
	cmd.Flags().Var(parsed(&o.Consistency, "linearizable", consistency), "consistency", "linearizable, leader or stale")
}

// readFlags adds the flags of a read, which set o before cmd runs.
func (a *app) readFlags(cmd *cobra.Command, o *kv.ReadOptions) {
	fs := cmd.Flags()
	fs.Var(parsed(&o.Revision, "", revision), "revision", "read at this revision (default the newest)")
	config.DeclareDefault(fs, "revision", "newest", "latest")
	fs.Uint64Var((*uint64)(&o.MinRevision), "min-revision", 0, "wait until the node has reached this revision")
	config.DeclareRevision(fs, "min-revision")
	consistencyFlag(cmd, o)
	fs.Var(parsed(&o.MaxStaleness, "", input.Duration), "max-staleness",
		"with --consistency stale: reject a node that may lag more, such as 5s")
	prepare(cmd, func([]string) error {
		if fs.Changed("max-staleness") && o.Consistency != kv.Stale {
			return usagef("--max-staleness: it goes with --consistency stale; the other levels are never stale")
		}
		return nil
	})
	a.atFlag(cmd, o)
}

// revision parses a revision. 0 would stand for the default, so it is rejected.
func revision(text string) (kv.Revision, error) {
	n, err := input.Revision(text)
	if err == nil && n == 0 {
		err = errors.New("want a revision from 1 on")
	}
	return kv.Revision(n), err
}

func consistency(text string) (kv.Consistency, error) {
	level, ok := kv.ParseConsistency(text)
	if !ok {
		return level, errors.New("want linearizable, leader or stale")
	}
	return level, nil
}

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

// limitFlag adds --limit, which sets limit. It is 0 without the flag.
func limitFlag(cmd *cobra.Command, limit *int, usage string) {
	cmd.Flags().Var(between(limit, 1, math.MaxInt), "limit", usage)
	config.DeclareLimit(cmd.Flags(), "limit", "all")
}
