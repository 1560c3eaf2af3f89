//go:build linux

package soak

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const defaultChecker = "bin/robustness"

// options are the arguments of a run.
type options struct {
	seed        uint64
	duration    time.Duration
	serveWithin time.Duration
	binary      string
	checker     string
	keysOnly    bool
	faults      []kind
	modes       []mode
	nodeFlags   []string
}

// parseOptions parses a command line. It prints errors and the help itself.
func parseOptions(args []string) (options, error) {
	o := options{faults: kinds, modes: modes}
	flags := flag.NewFlagSet("soak [flags] [-- more flags of sett serve]", flag.ContinueOnError)
	flags.Uint64Var(&o.seed, "seed", 0, "decides the faults and their order (default: a random one)")
	flags.DurationVar(&o.duration, "duration", 3*time.Minute, "time after which no new round begins")
	flags.DurationVar(&o.serveWithin, "serve-within", 10*time.Second, "time in which a healthy majority must serve")
	flags.StringVar(&o.binary, "binary", "bin/sett-soak", "the sett binary to test")
	flags.StringVar(&o.checker, "checker", defaultChecker, "the program that checks etcd's model")
	flags.BoolVar(&o.keysOnly, "keys-only", false, "leave out leases, locks, batches and etcd's API, for a binary that lacks them")
	listFlag(flags, "faults", "kinds of fault", &o.faults)
	listFlag(flags, "modes", "kinds of cluster", &o.modes)
	err := flags.Parse(args)
	o.nodeFlags = flags.Args()
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e9)
	}
	return o, err
}

// arguments returns the command line that gives these options.
func (o options) arguments() []string {
	args := []string{"-seed", fmt.Sprint(o.seed), "-duration", o.duration.String(), "-serve-within", o.serveWithin.String(), "-binary", o.binary}
	if !slices.Equal(o.faults, kinds) {
		args = append(args, "-faults", commas(o.faults))
	}
	if !slices.Equal(o.modes, modes) {
		args = append(args, "-modes", commas(o.modes))
	}
	if o.checker != defaultChecker {
		args = append(args, "-checker", o.checker)
	}
	if o.keysOnly {
		args = append(args, "-keys-only")
	}
	if len(o.nodeFlags) > 0 {
		args = append(append(args, "--"), o.nodeFlags...)
	}
	return args
}

// listFlag defines a flag that chooses some of the values in list by their names.
func listFlag[T fmt.Stringer](flags *flag.FlagSet, name, what string, list *[]T) {
	all := *list
	flags.Func(name, what+", separated by commas (default "+commas(all)+")", func(text string) error {
		*list = nil
		for chosen := range strings.SplitSeq(text, ",") {
			i := slices.IndexFunc(all, func(v T) bool { return v.String() == chosen })
			if i < 0 {
				return fmt.Errorf("unknown name %q: choose from %s", chosen, commas(all))
			}
			*list = append(*list, all[i])
		}
		return nil
	})
}

func commas[T fmt.Stringer](list []T) string {
	var all []string
	for _, v := range list {
		all = append(all, v.String())
	}
	return strings.Join(all, ",")
}
