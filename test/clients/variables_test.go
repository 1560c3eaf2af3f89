//go:build linux && !race

package clients

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/test/procs"
)

// Each case also runs with sett, which must succeed exactly if the clients do.
func TestClientsReadTheVariablesOfSett(t *testing.T) {
	t.Parallel()
	c, dir, other := startCluster(t, 1), t.TempDir(), t.TempDir()
	output(t, procs.Command(c.bin, "cert", dir))
	output(t, procs.Command(c.bin, "cert", other))
	n := c.Nodes[0]
	n.Kill()
	must(t, n.Start("--tls-client-ca", dir+"/ca.pem"))
	file := func(name, text string) string {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	tokenFile := func(name, text string) []string { return []string{"TOKEN=", "TOKEN_FILE=" + file(name, text)} }
	ca, err := os.ReadFile(c.ca)
	must(t, err)
	// A reset can overtake the alert of the first attempt.
	const refused = "(?s)^(bad-endpoint|outcome-unknown).*SETT_CERT"
	cases := []struct {
		want      string
		variables []string
	}{
		{"^done", nil},
		{"^done", tokenFile("plain", c.token+"\r\n")},
		{"^done", tokenFile("utf16", "\xff\xfe"+strings.Join(strings.Split(c.token+"\n", ""), "\x00")+"\x00")},
		{"^done", []string{`TOKEN="Bearer ` + c.token + `"`, `ENDPOINTS="` + n.HTTPAddr + `"`, "TIMEOUT=1h"}},
		{"^done", []string{"CACERT=" + string(ca)}},
		{"^unauthenticated", tokenFile("wrong", "wrong")},
		{"^setting.*is empty", tokenFile("empty", "\n")},
		{"^setting.*both set", []string{"TOKEN_FILE=" + file("second", c.token)}},
		{"^setting.*both, or neither", []string{"KEY="}},
		{"^setting.*want a URL", []string{"ENDPOINTS=8080"}},
		{"^setting.*want a URL", []string{"ENDPOINTS=localhost:"}},
		{refused, []string{"CERT=", "KEY="}},
		{refused, []string{"CERT=" + other + "/client.pem", "KEY=" + other + "/client-key.pem"}},
	}
	workspaces := map[language]string{python: python.workspace(t), javascript: javascript.workspace(t)}
	await(t, "the node", func(ctx context.Context) error {
		cmd := c.Command(c.bin, "health", "--cacert", c.ca, "--cert", dir+"/client.pem", "--key", dir+"/client-key.pem")
		_, err := procs.Output(ctx, cmd)
		return err
	})
	for _, tc := range cases {
		env := []string{"SETT_CERT=" + dir + "/client.pem", "SETT_KEY=" + dir + "/client-key.pem", "XDG_CONFIG_HOME=" + dir}
		for _, v := range tc.variables {
			env = append(env, "SETT_"+v)
		}
		sett := procs.Command(c.bin, "put", "app/settings", "v")
		for l, workspace := range workspaces {
			cmd := c.program(l, workspace, "put")
			cmd.Env = append(cmd.Env, env...)
			sett.Env = cmd.Env
			if got := output(t, cmd); !regexp.MustCompile(tc.want).MatchString(got) {
				t.Errorf("%s with %q: %s; want %s", l.name, tc.variables, got, tc.want)
			}
		}
		if _, err := procs.Output(t.Context(), sett); (err == nil) != (tc.want == "^done") {
			t.Errorf("sett with %q: %v", tc.variables, err)
		}
	}
}
