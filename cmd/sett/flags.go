package main

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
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

// onceFlag adds the flag --idempotency-key to a write.
func onceFlag(cmd *cobra.Command, key *string) {
	cmd.Flags().Var((*onceKey)(key), "idempotency-key", "idempotency key: a retry with the same key returns the first result and changes nothing; without it, each run has a new key")
}

// onceKey is the value of --idempotency-key. It must not be empty, for example because of an unset shell variable: the
// client would generate a random key, and a retried command would write a second time.
type onceKey string

func (k *onceKey) String() string { return string(*k) }
func (k *onceKey) Type() string   { return "string" }

func (k *onceKey) Set(v string) error {
	if v == "" || len(v) > kv.MaxOnceKeyBytes || strings.ContainsFunc(v, unicode.IsControl) {
		return fmt.Errorf("want 1 to %d bytes, and no control characters", kv.MaxOnceKeyBytes)
	}
	*k = onceKey(v)
	return nil
}

func positiveDuration(flag, text string) (time.Duration, error) {
	d, err := config.ParseDuration(text)
	if err == nil && d == 0 {
		err = errors.New("want more than 0")
	}
	if err != nil {
		return 0, usagef("bad value %q for %s: %w", text, flag, err)
	}
	return d, nil
}

// readFlags adds the flags of a read, which set o before cmd runs.
func (a *app) readFlags(cmd *cobra.Command, o *kv.ReadOptions) {
	fs := cmd.Flags()
	fs.Uint64Var((*uint64)(&o.Revision), "revision", 0, "read at this revision (default the newest)")
	config.DeclareRevision(fs, "revision")
	config.DeclareDefault(fs, "revision", "newest", "latest")
	fs.Uint64Var((*uint64)(&o.MinRevision), "min-revision", 0, "wait until the node has reached this revision")
	config.DeclareRevision(fs, "min-revision")
	consistency := fs.String("consistency", "linearizable", "linearizable, leader or stale")
	staleness := fs.String("max-staleness", "", "with --consistency stale: reject a node that may lag more, such as 5s")
	prepare(cmd, func([]string) (err error) {
		if o.Revision == 0 && fs.Changed("revision") {
			return usagef("bad value 0 for --revision: revisions begin at 1; leave it out to read the newest")
		}
		if o.Consistency, err = parseConsistency(*consistency); err != nil || !fs.Changed("max-staleness") {
			return err
		}
		if o.MaxStaleness, err = input.Duration(*staleness); err != nil {
			return usagef("bad value %q for --max-staleness: %w", *staleness, err)
		}
		if o.Consistency != kv.Stale {
			return usagef("--max-staleness: it goes with --consistency stale; the other levels are never stale")
		}
		return nil
	})
	a.atFlag(cmd, o)
}

func parseConsistency(text string) (kv.Consistency, error) {
	level, ok := kv.ParseConsistency(text)
	if !ok {
		return level, usagef("bad value %q for --consistency: want linearizable, leader or stale", text)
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

// withPrefixAdvice points to --prefix if err says that a key is absent, and the key looks like a prefix. verb says what the command does.
func withPrefixAdvice(err error, key, verb string) error {
	if !errors.Is(err, kv.ErrNotFound) || !strings.Contains(key, "*") && !strings.HasSuffix(key, "/") {
		return err
	}
	e := *kv.AsError(err)
	e.Msg += "; KEY names one key and has no wildcards: --prefix " + verb + " all keys with a prefix"
	return &e
}

// limitFlag adds --limit, which sets limit before cmd runs. It is 0 without the flag.
func limitFlag(cmd *cobra.Command, limit *int, usage string) {
	given := cmd.Flags().Uint("limit", 0, usage)
	config.DeclareLimit(cmd.Flags(), "limit", "all")
	prepare(cmd, func([]string) error {
		*limit = int(min(*given, math.MaxInt))
		if *limit == 0 && cmd.Flags().Changed("limit") {
			return usagef("--limit 0 would list nothing: give 1 or more, or leave it out to list all")
		}
		return nil
	})
}
