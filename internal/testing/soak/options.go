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

// options are the arguments of a run.
type options struct {
	seed        uint64
	duration    time.Duration
	serveWithin time.Duration
	binary      string
	keysOnly    bool
	faults      []kind
	nodeFlags   []string
}

// parseOptions parses a command line. It prints errors and the help itself.
func parseOptions(args []string) (options, error) {
	o := options{faults: kinds}
	flags := flag.NewFlagSet("soak [flags] [-- more flags of sett serve]", flag.ContinueOnError)
	flags.Uint64Var(&o.seed, "seed", 0, "decides the faults and their order (default: a random one)")
	flags.DurationVar(&o.duration, "duration", 3*time.Minute, "time after which no new round begins")
	flags.DurationVar(&o.serveWithin, "serve-within", 10*time.Second, "time in which a healthy majority must serve")
	flags.StringVar(&o.binary, "binary", "bin/sett", "the sett binary to test")
	flags.BoolVar(&o.keysOnly, "keys-only", false, "leave out leases, locks, batches and etcd's API, for a binary that lacks them")
	flags.Func("faults", "kinds of fault, separated by commas (default "+kindNames(kinds)+")", func(list string) error {
		o.faults = nil
		for name := range strings.SplitSeq(list, ",") {
			i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
			if i < 0 {
				return fmt.Errorf("there is no fault %q", name)
			}
			o.faults = append(o.faults, kinds[i])
		}
		return nil
	})
	err := flags.Parse(args)
	if o.nodeFlags = flags.Args(); o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e9)
	}
	return o, err
}

// arguments returns the command line that gives these options.
func (o options) arguments() []string {
	args := []string{"-seed", fmt.Sprint(o.seed), "-duration", o.duration.String(), "-serve-within", o.serveWithin.String(), "-binary", o.binary}
	if !slices.Equal(o.faults, kinds) {
		args = append(args, "-faults", kindNames(o.faults))
	}
	if o.keysOnly {
		args = append(args, "-keys-only")
	}
	if len(o.nodeFlags) > 0 {
		args = append(append(args, "--"), o.nodeFlags...)
	}
	return args
}

func kindNames(of []kind) string {
	var all []string
	for _, k := range of {
		all = append(all, k.name)
	}
	return strings.Join(all, ",")
}
