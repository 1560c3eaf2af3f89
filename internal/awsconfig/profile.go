package awsconfig

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"

	"github.com/settkv/sett/internal/base/input"
)

const defaultProfile = "default"

// section holds the settings of one section of a file. The name of a nested setting is PARENT.CHILD.
type section map[string]string

// profileFiles is the merged content of the config file and the credentials file.
type profileFiles struct {
	profiles, services map[string]section
	configPath         string
	paths              []string // for messages
	err                error    // of files that exist but are unusable
}

func (c *Config) readProfiles() *profileFiles {
	f := &profileFiles{profiles: map[string]section{}, services: map[string]section{}}
	f.configPath = f.read(c.path("AWS_CONFIG_FILE", "config"), true)
	f.read(c.path("AWS_SHARED_CREDENTIALS_FILE", "credentials"), false) // its settings take precedence
	return f
}

// path returns the path in a variable, or else that of the file name in ~/.aws. It returns "" without a home directory.
func (c *Config) path(variable, name string) string {
	if home := cmp.Or(c.env("HOME"), c.env("USERPROFILE")); home != "" {
		return cmp.Or(c.env(variable), filepath.Join(home, ".aws", name))
	}
	return c.env(variable)
}

// read merges a file into f, and returns its expanded path.
func (f *profileFiles) read(path string, isConfig bool) string {
	if path == "" {
		return ""
	}
	text, err := input.ReadText(path)
	if errors.Is(err, fs.ErrPermission) { // as in a container whose HOME belongs to another user
		f.paths = append(f.paths, path+" (permission denied)")
		return ""
	}
	f.paths = append(f.paths, path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			f.err = errors.Join(f.err, err)
		}
		return ""
	}
	file, err := ini.LoadSources(ini.LoadOptions{
		AllowNestedValues: true, InsensitiveKeys: true, IgnoreContinuation: true, PreserveSurroundedQuote: true,
		SpaceBeforeInlineComment: true, SkipUnrecognizableLines: true, KeyValueDelimiters: "=",
	}, text)
	if err != nil { // it quotes the line, which may hold a secret
		f.err = errors.Join(f.err, fmt.Errorf("%s is malformed: want lines such as [default] and name = value", path))
		return ""
	}
	for _, s := range file.Sections() {
		name := strings.TrimSpace(s.Name())
		switch kind, rest, _ := strings.Cut(name, " "); {
		case !isConfig || name == defaultProfile:
			merge(f.profiles, name, s)
		case kind == "profile":
			merge(f.profiles, unquote(strings.TrimSpace(rest)), s)
		case kind == "services":
			merge(f.services, strings.TrimSpace(rest), s)
		}
	}
	path, _ = input.Path(path) // ReadText has checked it
	return path
}

func merge(sections map[string]section, name string, from *ini.Section) {
	if sections[name] == nil {
		sections[name] = section{}
	}
	for _, key := range from.Keys() {
		sections[name][key.Name()] = unquote(key.Value())
		for _, line := range key.NestedValues() {
			child, value, _ := strings.Cut(line, "=")
			sections[name][key.Name()+"."+strings.TrimSpace(child)] = unquote(strings.TrimSpace(value))
		}
	}
}

// unquote removes the quotes around a single word. Other quotes belong to a command line.
func unquote(s string) string {
	if len(s) >= 2 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] && !strings.Contains(s, " ") {
		return s[1 : len(s)-1]
	}
	return s
}
