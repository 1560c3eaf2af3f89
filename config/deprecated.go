package config

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// defaultWord finds the word for the default in the help of a flag.
var defaultWord = regexp.MustCompile(`\(default (?:the )?(all|any|none|never|forever|newest|next)\)`)

// TypeFlags is like WrapFlags, but guesses the declarations of each flag from its help.
//
// Deprecated: Use DeclareRevision, DeclareDefault and WrapFlags, which don't depend on the wording.
func TypeFlags(fs *pflag.FlagSet) {
	fs.VisitAll(func(f *pflag.Flag) {
		if m := defaultWord.FindStringSubmatch(f.Usage); m != nil && !isPathFlag(f) {
			declare(f, defaultKey, m[1])
		}
		for _, unit := range []string{unitBytes, unitRevision} {
			if strings.Contains(f.Usage, unit) {
				declare(f, unitKey, unit)
			}
		}
	})
	WrapFlags(fs)
}
