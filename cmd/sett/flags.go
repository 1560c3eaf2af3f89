package main

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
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
		return errors.New("it is empty; give it a value, or leave the flag out")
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
