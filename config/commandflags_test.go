package config_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/config"
)

func commandFlags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("command", pflag.ContinueOnError)
	fs.Int("depth", 1, "levels")
	fs.Uint("limit", 0, "keys (default all)")
	fs.Int("keep", 0, "backups (default all)")
	fs.Uint64("from", 0, "first revision (default the next)")
	fs.Uint64("rate", 0, "bytes per second (default none)")
	fs.Duration("wait", 0, "time")
	fs.Bool("force", false, "proceed")
	fs.StringSlice("endpoints", nil, "URLs")
	fs.String("key-file", "", "keys")
	fs.String("ttl", "", "expiry (default never)")
	fs.String("id", "", "node (default any)")
	return fs
}

func TestTypeFlags(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	for arg, want := range map[string]string{ // "" is a flag that counts as not given
		"depth=010": "10", `from="7"`: "7", "rate=1.5KiB": "1536", "wait=1d": "24h0m0s", "force=YES": "true", "force": "true", "endpoints=a, b": "[a,b]",
		"key-file=~/k": "/home/ann/k", "ttl=7d": "7d", "id=any": "", "id=none": "none", "id=--x": "--x", "limit=none": "", "ttl=forever": "",
		"keep=all": "", "limit=All": "", "from=next": "", "rate=unlimited": "", "ttl=never": "",
	} {
		fs := commandFlags()
		config.TypeFlags(fs)
		if err := fs.Parse([]string{"--" + arg}); err != nil {
			t.Errorf("%s: %v", arg, err)
		}
		config.FinishFlags(fs)
		name, _, _ := strings.Cut(arg, "=")
		if f := fs.Lookup(name); f.Changed != (want != "") || f.Changed && f.Value.String() != want {
			t.Errorf("%s: got %s (given: %v), want %q", arg, f.Value, f.Changed, want)
		}
	}
	for _, arg := range []string{"depth=0x10", "keep=none", "id=--force", "ttl=--depth=2", "limit=-1", "force=maybe"} {
		fs := commandFlags()
		config.TypeFlags(fs)
		if err := fs.Parse([]string{"--" + arg}); err == nil {
			t.Errorf("%s was accepted", arg)
		}
	}
}

func TestOnlyDeclarationsDecideHowAFlagIsParsed(t *testing.T) {
	for arg, valid := range map[string]bool{
		`--at="7"`: true, "--at=next": true, "--limit=all": false, "--rate=1KiB": false, "--limit=off": false, "--depth=off": true,
	} {
		fs := commandFlags()
		config.DeclareDefault(fs, "limit", "any")
		config.DeclareLimit(fs, "depth")
		fs.Uint64("at", 0, "some words")
		config.DeclareRevision(fs, "at")
		config.DeclareDefault(fs, "at", "next")
		config.WrapFlags(fs)
		if err := fs.Parse([]string{arg}); (err == nil) != valid {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

func TestTypeFlagsKeepsTheHelp(t *testing.T) {
	settings := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(settings)
	for _, fs := range []*pflag.FlagSet{commandFlags(), settings} {
		want := fs.FlagUsages()
		if config.TypeFlags(fs); fs.FlagUsages() != want {
			t.Errorf("got\n%swant\n%s", fs.FlagUsages(), want)
		}
	}
}

func TestFlagHint(t *testing.T) {
	for line, want := range map[string]string{
		"--endpoint a": " (did you mean --endpoints?)", "--key_file a": " (did you mean --key-file?)", "--colour": "", "-5": "",
		"--force no": "; a switch takes its value after =, as in --force=no", "--depth 1 no": "",
	} {
		fs := commandFlags()
		err := fs.Parse(strings.Fields(line))
		if err == nil {
			err = errors.New("too many arguments")
		}
		if got := config.FlagHint(fs, err); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
