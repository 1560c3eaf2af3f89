package main

import (
	"errors"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/contexts"
)

// addProfileFlags adds the flags that set t. usage returns the end of a flag's help from its variable's name.
func addProfileFlags(cmd *cobra.Command, t *contexts.Profile, usage func(variable string) string) {
	fs := cmd.Flags()
	fs.Var((*listFlag)(&t.Endpoints), "endpoints", "URLs of nodes, comma separated"+usage("SETT_ENDPOINTS; default "+client.DefaultEndpoint))
	fs.StringVar(&t.Token, "token", "", "bearer token"+usage("SETT_TOKEN, which other users of this machine can't see"))
	fs.Var((*nonEmpty)(&t.TokenFile), "token-file", "file with the token, or - for standard input"+usage("SETT_TOKEN_FILE"))
	fs.StringVar(&t.CACert, "cacert", "", "CA certificates that verify the nodes"+usage("SETT_CACERT; default those of the system"))
	fs.StringVar(&t.Cert, "cert", "", "client certificate, for nodes that require one"+usage("SETT_CERT"))
	fs.StringVar(&t.Key, "key", "", "private key of --cert"+usage("SETT_KEY"))
}

// listFlag is a list that grows with each use of its flag.
type listFlag []string

func (f *listFlag) String() string { return strings.Join(*f, ",") }
func (f *listFlag) Type() string   { return "strings" }

func (f *listFlag) Set(v string) error {
	*f = append(*f, endpointList(v)...)
	return nil
}

// endpointList splits a list of URLs. Blanks separate them too, and quotes around them are dropped: no URL has either.
func endpointList(text string) []string {
	return strings.FieldsFunc(input.Secret(text), func(r rune) bool { return r == ',' || r == '"' || unicode.IsSpace(r) })
}

// environProfile returns the profile in the environment.
func (a *app) environProfile() contexts.Profile {
	get := a.getenv
	return contexts.Profile{
		Endpoints: endpointList(get("SETT_ENDPOINTS")), Token: get("SETT_TOKEN"), TokenFile: get("SETT_TOKEN_FILE"),
		CACert: get("SETT_CACERT"), Cert: get("SETT_CERT"), Key: get("SETT_KEY"),
	}
}

// withFlags returns t with the parts replaced whose flags were given to cmd, even if they are empty. flags has their values.
func withFlags(cmd *cobra.Command, t, flags contexts.Profile) (contexts.Profile, error) {
	given := cmd.Flags().Changed
	if given("endpoints") {
		if t.Endpoints = flags.Endpoints; len(t.Endpoints) == 0 {
			return t, usagef("--endpoints names no endpoint")
		}
	}
	if given("token") || given("token-file") {
		t.Token, t.TokenFile = flags.Token, flags.TokenFile
	}
	if given("cacert") {
		t.CACert = flags.CACert
	}
	if given("cert") {
		t.Cert = flags.Cert
	}
	if given("key") {
		t.Key = flags.Key
	}
	return t, nil
}

// tokenSource names the flag, the variable or the context from which c has taken the token of t.
func (c *connection) tokenSource(t contexts.Profile) string {
	switch env := c.app.environProfile(); {
	case c.flags.Token != "":
		return "--token"
	case c.flags.TokenFile != "":
		return "--token-file"
	case t.Token != env.Token || t.TokenFile != env.TokenFile:
		return "the context " + c.context
	case t.Token != "":
		return "SETT_TOKEN"
	}
	return "SETT_TOKEN_FILE"
}

// readCredential returns the bytes of a file with a token, a key or certificates. After it has read standard input, the command's
// own read of it fails. Otherwise the command would see an empty input, and put would store an empty value.
func (a *app) readCredential(path string) ([]byte, error) {
	if path != input.Stdin {
		return input.ReadFile(path)
	}
	if a.credential == nil {
		data, err := a.readFile(input.Stdin)
		if err != nil {
			return nil, err
		}
		a.credential = data
		a.in = usedInput{}
	}
	return a.credential, nil
}

// usedInput replaces standard input after readCredential has read it.
type usedInput struct{}

func (usedInput) Read([]byte) (int, error) {
	return 0, errors.New("a flag has read a token or a certificate from it; give that flag a file")
}
