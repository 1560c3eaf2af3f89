package target

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/settkv/sett/kv/input"
)

// The AWS CLI accepts these two forms, but the SDK's parser keeps the quotes in [profile "name"], and removes the outer
// ones of credential_process = "program" "argument".
var (
	quotedProfile = regexp.MustCompile(`(?m)^(\[profile +)["']([^"'\s]+)["']`)
	quotedCommand = regexp.MustCompile(`(?m)^([ \t]*credential_process *= *)(["'][^#;\n]* [^#;\n]*["'])[ \t]*([ \t][#;].*)?$`)
)

// loadProfile sets s.profile, which stays empty if the profile does not exist. An invalid profile is always an error,
// because it may name the server. The SDK ignores lines that are neither a section nor a setting.
func (s *settings) loadProfile() error {
	configFile, releaseConfig := s.profileFile("AWS_CONFIG_FILE", "config")
	defer releaseConfig()
	keyFile, releaseKeys := s.profileFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	defer releaseKeys()
	name := cmp.Or(s.env("AWS_PROFILE"), s.env("AWS_DEFAULT_PROFILE"), config.DefaultSharedConfigProfile)
	profile, err := config.LoadSharedConfigProfile(context.Background(), name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{configFile}, []string{keyFile}
	})
	s.profile = profile
	s.profile.Profile = name
	switch missing, _ := errors.AsType[config.SharedConfigProfileNotExistError](err); {
	case err != nil && missing.Profile != name:
		return fmt.Errorf("profile %q in %s is invalid (%s); check its key, role_arn and source_profile",
			name, s.profilePlaces(), strings.Join(strings.Fields(err.Error()), " "))
	case err != nil && name != config.DefaultSharedConfigProfile && s.profileErr == nil:
		s.profileErr = fmt.Errorf("there is no profile %q in %s; check AWS_PROFILE", name, s.profilePlaces())
	}
	return nil
}

func (s *settings) profilePlaces() string {
	return cmp.Or(strings.Join(s.places, " and "), "~/.aws (HOME is not set)")
}

// profileFile returns a path from which the SDK can read the file in variable, or else ~/.aws/name. The path is "" if
// there is no usable file. The caller calls release after the read.
func (s *settings) profileFile(variable, name string) (path string, release func()) {
	path = s.env(variable)
	if home := cmp.Or(s.env("HOME"), s.env("USERPROFILE")); path == "" && home != "" {
		path = filepath.Join(home, ".aws", name)
	}
	if path == "" {
		return "", func() {}
	}
	s.places = append(s.places, path)
	readable, release, err := convert(path)
	switch {
	case err == nil:
		return readable, release
	case errors.Is(err, fs.ErrPermission): // as in a container whose HOME belongs to another user
		s.places[len(s.places)-1] += " (permission denied)"
	case !errors.Is(err, fs.ErrNotExist):
		s.profileErr = errors.Join(s.profileErr, err)
	}
	return "", func() {}
}

// convert returns a path with the text of a profile file as the SDK's parser needs it. The SDK takes only paths, so a
// changed text goes through a pipe, which keeps secrets off the disk.
func convert(path string) (readable string, release func(), err error) {
	raw, err := input.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	lines, err := input.Decode(raw)
	if err != nil {
		return "", nil, fmt.Errorf("%s: %w", path, err)
	}
	lines = quotedProfile.ReplaceAll(lines, []byte("${1}${2}"))
	lines = quotedCommand.ReplaceAll(lines, []byte("${1}'${2}'"))
	if path != input.Stdin && bytes.Equal(lines, bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))) {
		readable, err = input.Path(path)
		return readable, func() {}, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return "", nil, fmt.Errorf("convert %s: %w", path, err)
	}
	go func() {
		defer w.Close()
		_, _ = w.Write(lines) // it fails only if nothing reads the pipe
	}()
	readable = fmt.Sprintf("/dev/fd/%d", r.Fd())
	if input.Stat(readable) == nil { // as on Windows
		_ = r.Close()
		return "", nil, fmt.Errorf("save %s as UTF-8 without a byte order mark, and without quotes around the name of a "+
			"profile or the parts of credential_process", path)
	}
	return readable, func() { _ = r.Close() }, nil
}
