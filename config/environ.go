package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

const (
	envPrefix = "SETT_"
	// defaultPrefix begins a variable that replaces the default of a setting, as the container image does.
	defaultPrefix = "SETT_DEFAULT_"
)

// ClientVariables are the environment variables of the client commands; a node
// ignores them.
var ClientVariables = []string{
	"SETT_ENDPOINTS", "SETT_OUTPUT", "SETT_TIMEOUT", "SETT_TOKEN", "SETT_CACERT", "SETT_CERT", "SETT_KEY", "SETT_TOKEN_FILE", "SETT_CONTEXT",
	"SETT_PASSWORD", "SETT_ADMIN_SECRET_FILE", "SETT_FROM_TOKEN", "SETT_BACK_TOKEN",
}

// foreignVariable matches the NAME=value of variables that are no settings. `sett watch --exec`, `sett lock` and
// `sett queue work` set SETT_EVENT_…, SETT_LOCK_… and SETT_JOB_… for their commands, which may start a node.
// Kubernetes sets the others for each service whose name is sett or begins with sett-. SETT_HTTP_PORT=8080 does not
// match: it is a mistaken setting.
// A bucket reads SETT_S3_SSE… itself, as it reads the variables of AWS.
var foreignVariable = regexp.MustCompile(`^SETT_(EVENT_|LOCK_|JOB_|S3_SSE(_KMS_KEY_ID)?=|PORT|SERVICE_|` +
	`\w+_(SERVICE_HOST=|SERVICE_PORT[=_]|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)[=_]))`)

// ignoredVariable reports whether a variable, as NAME=value, is for another purpose than a setting.
func ignoredVariable(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return !strings.HasPrefix(name, envPrefix) || name == fileEnv || slices.Contains(ClientVariables, name) || foreignVariable.MatchString(variable)
}

// environment has variables as os.Environ returns them.
type environment []string

// get returns the value of a variable, "" if it is not set.
func (e environment) get(name string) string { return input.Variable(e, name) }

// given returns the value of a variable that holds a setting. A blank variable counts as not set.
func (e environment) given(name string) given {
	text := e.get(name)
	if input.Secret(text) == "" {
		return given{}
	}
	return given{texts: []string{text}, source: "env " + name}
}

// check returns an error for an unknown SETT_ variable, because it is probably a typing error.
func (e environment) check(settings []setting) error {
	for _, variable := range slices.Sorted(slices.Values(e)) {
		if ignoredVariable(variable) {
			continue
		}
		name, _, _ := strings.Cut(variable, "=")
		var known []string
		for i := range settings {
			if strings.HasPrefix(name, defaultPrefix) {
				known = append(known, settings[i].defaultEnv())
			} else {
				known = append(known, settings[i].env())
			}
		}
		if slices.Contains(known, name) {
			continue
		}
		if hint := suggestion(name, slices.Concat(known, ClientVariables, []string{fileEnv})); hint != "" {
			return fmt.Errorf("unknown setting %s in the environment%s", name, hint)
		}
		return fmt.Errorf("unknown setting %s in the environment; unset it, or see the settings in sett serve --help", name)
	}
	return nil
}
