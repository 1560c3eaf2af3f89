package config

import (
	"errors"
	"strings"

	"github.com/spf13/pflag"
)

// fileFlag and fileEnv name the YAML file. They are not settings, so they are not in the table.
const (
	fileFlag = "config"
	fileEnv  = "SETT_CONFIG"
)

// UnknownShortFlag returns the argument, such as -5, that err rejects as an unknown flag with
// one dash. err comes from parsing a command line. ok is false if err has another cause.
func UnknownShortFlag(err error) (arg string, ok bool) {
	e, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || e.GetSpecifiedShortnames() == "" {
		return "", false
	}
	return "-" + e.GetSpecifiedShortnames(), true
}

// AddFlags registers --config and a flag for every setting with fs. The flags only store their
// texts. Load parses them, so that the error for an invalid value is the same for every source.
func AddFlags(fs *pflag.FlagSet) {
	fs.String(fileFlag, "", "YAML `file` of settings; - is standard input (environment: "+fileEnv+")")
	for _, s := range table() {
		v := &flagValue{kind: s.binding.kind, list: s.binding.list, text: s.def}
		usage := s.help
		if s.defDoc != "" {
			v.text = ""
			usage += " (default " + s.defDoc + ")"
		}
		f := fs.VarPF(v, s.flag(), "", usage)
		if s.binding.kind == "bool" {
			f.NoOptDefVal = "true"
		}
	}
}

// flagValue implements pflag.Value for any setting.
type flagValue struct {
	kind string
	list bool
	text string
	raw  []string
}

func (v *flagValue) String() string { return v.text }
func (v *flagValue) Type() string   { return v.kind }

// Set stores a text. A list collects all texts; any other setting keeps the last one.
func (v *flagValue) Set(text string) error {
	if !v.list {
		v.raw = v.raw[:0]
	}
	v.raw = append(v.raw, text)
	v.text = strings.Join(v.raw, ",")
	return nil
}

// fromFlags returns the value of s on the command line.
func fromFlags(src Sources, s *setting) given {
	if src.Flags == nil || !src.Flags.Changed(s.flag()) {
		return given{}
	}
	value := src.Flags.Lookup(s.flag()).Value
	if typed, ok := value.(*typedValue); ok {
		value = typed.Value
	}
	v, ok := value.(*flagValue)
	if !ok {
		return given{}
	}
	if origin, ok := src.FlagOrigins[s.flag()]; ok {
		return given{texts: v.raw, source: "from " + origin}
	}
	return given{texts: v.raw, source: "flag --" + s.flag()}
}
