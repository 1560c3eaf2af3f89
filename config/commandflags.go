package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/internal/input"
)

// TypeFlags makes the flags in fs read numbers, booleans, durations, lists and paths as the settings do. pflag's own
// parsers read 010 as eight and reject yes and 7d. Call FinishFlags after fs is parsed.
func TypeFlags(fs *pflag.FlagSet) {
	fs.VisitAll(func(f *pflag.Flag) {
		switch f.Value.(type) {
		case *flagValue, *typedValue:
			return
		}
		convert := converter(f)
		if convert == nil {
			return
		}
		v := &typedValue{Value: f.Value, convert: convert, initial: f.Value.String()}
		if m := defaultWord.FindStringSubmatch(f.Usage); m != nil && !isPathFlag(f) {
			v.word = m[1]
		}
		if f.DefValue == "[]" || f.DefValue == "0s" { // the help omits these defaults only for pflag's own types
			f.DefValue = ""
		}
		f.Value = v
	})
}

// FinishFlags marks the flags whose value is the help's word for the default, as in --limit all, as not given.
func FinishFlags(fs *pflag.FlagSet) {
	fs.Visit(func(f *pflag.Flag) {
		if v, ok := f.Value.(*typedValue); ok && v.isDefault {
			f.Changed = false
		}
	})
}

// defaultWord finds the word for the default in the help of a flag.
var defaultWord = regexp.MustCompile(`\(default (?:the )?(all|any|none|never|forever|newest|next)\)`)

// typedValue converts a text to the form that the flag's own value parses.
type typedValue struct {
	pflag.Value
	convert   func(string) (string, error)
	initial   string
	word      string // means the default; may be empty
	isDefault bool   // the last text was word
}

func (v *typedValue) Set(text string) error {
	word := input.Word(text)
	endless := v.word != "newest" && v.word != "next" && (word == "unlimited" || input.Off(word) && v.word != "all" && v.word != "any")
	if v.isDefault = v.word != "" && (word == v.word || endless); v.isDefault {
		if v.String() == v.initial {
			return nil
		}
		return v.Value.Set(v.initial)
	}
	text, err := v.convert(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

// converter returns the conversion for the values of f, nil if they stay as they are typed.
func converter(f *pflag.Flag) func(string) (string, error) {
	switch kind := f.Value.Type(); {
	case kind == "bool":
		return reformat(input.Bool)
	case kind == "duration":
		return reformat(input.Duration)
	case kind == "int", kind == "int64":
		return reformat(input.Int)
	case kind == "uint64" && strings.Contains(f.Usage, "revision"):
		return reformat(input.Revision)
	case kind == "uint64" && strings.Contains(f.Usage, "bytes"):
		return reformat(input.Size)
	case kind == "uint", kind == "uint64":
		return reformat(input.Uint)
	case kind == "stringSlice":
		return func(s string) (string, error) { return strings.Join(input.List(s), ","), nil }
	case isPathFlag(f):
		return input.Path
	case f.Name == "ttl", f.Name == "bytes", f.Name == "rate": // the command parses them, except for the default's word
		return func(s string) (string, error) { return s, nil }
	}
	return nil
}

func isPathFlag(f *pflag.Flag) bool {
	return f.Name == "file" || strings.HasSuffix(f.Name, "-file") || strings.HasSuffix(f.Name, "-dir")
}

func reformat[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(s string) (string, error) {
		v, err := parse(s)
		return fmt.Sprint(v), err
	}
}

// FlagHint returns the end of a message for err, which comes from parsing fs or from checking its arguments. It names the flag
// that an unknown one resembles, or explains how a switch takes a value. It returns "" if it has no advice.
func FlagHint(fs *pflag.FlagSet, err error) (hint string) {
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if e.GetSpecifiedShortnames() != "" {
			return ""
		}
		var names []string
		fs.VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
		if question, ok := strings.CutPrefix(suggestion(e.GetSpecifiedName(), names), "; "); ok {
			return " (" + question + ")" // more text may follow the question mark
		}
		return ""
	}
	i := slices.IndexFunc(fs.Args(), func(arg string) bool {
		_, err := input.Bool(arg)
		return err == nil && len(arg) > 1
	})
	fs.Visit(func(f *pflag.Flag) {
		if i >= 0 && f.NoOptDefVal == "true" {
			hint = fmt.Sprintf("; a switch takes its value after =, as in --%s=%s", f.Name, fs.Arg(i))
		}
	})
	return hint
}
