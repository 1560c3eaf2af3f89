//go:build linux && !race

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
	"github.com/settkv/sett/test/procs"
)

// patience bounds every call and every wait. It only turns a hang into a failure.
const patience = 2 * time.Minute

var must = check.Must

// language is that of one client.
type language struct {
	name, interpreter string
	extension         string // of its programs
	source            string // the directory of the client
	installed         string // where a program finds that directory
}

var (
	python     = language{"python", "python3", ".py", "../../client/python", "."}
	javascript = language{"js", "node", ".mjs", "../../client/js", "node_modules/sett"}
	languages  = []language{python, javascript}
)

// need skips the test without the program.
func need(t testing.TB, program string) {
	t.Helper()
	_, err := exec.LookPath(program)
	long.Need(t, program, err, exec.ErrNotFound)
}

// workspace returns a new directory with the programs of testdata, in which they find the client.
func (l language) workspace(t testing.TB) (dir string) {
	need(t, l.interpreter)
	dir = t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata")), os.CopyFS(filepath.Join(dir, l.installed), os.DirFS(l.source)))
	return dir
}

// output runs cmd, which must succeed.
func output(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	out, err := procs.Output(ctx, cmd)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

func await(t testing.TB, what string, done func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, blackbox.Await(ctx, what, done))
}

// cluster is processes of sett that require TLS and tokens.
type cluster struct {
	*procs.Cluster
	*client.Client // with token
	admin          *client.Client
	bin, ca, token string
}

// binaryDir gets the build of sett that all tests share.
var binaryDir string

func TestMain(m *testing.M) {
	nocloud.Isolate()
	var err error
	if binaryDir, err = os.MkdirTemp("", "sett-clients"); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(binaryDir) }() // an error can only leave a temporary file
	m.Run()
}

// binary returns the program in SETT_FAULT_BINARY, or else builds sett.
var binary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("SETT_FAULT_BINARY"); path != "" {
		return path, nil
	}
	path := filepath.Join(binaryDir, "sett")
	return path, procs.Build(context.Background(), path)
})

func startCluster(t testing.TB, size int) *cluster {
	bin, err := binary()
	must(t, err)
	dir := t.TempDir()
	c := &cluster{bin: bin, ca: filepath.Join(dir, "ca.pem")}
	secret := filepath.Join(dir, "secret")
	output(t, procs.Command(c.bin, "secret", "new", "--file", secret))
	must(t, os.WriteFile(c.ca, []byte(output(t, procs.Command(c.bin, "secret", "authority", secret))), 0o600))
	c.Cluster = procs.NewCluster(t, c.bin, size)
	for _, n := range c.Nodes {
		n.URL = "https://" + n.HTTPAddr
		n.AddFlags("--secure", "--cluster-secret-file", secret, "--join", procs.Join(c.Nodes))
		must(t, n.Start("--bootstrap-expect", strconv.Itoa(size)))
	}
	sett := func(args ...string) string {
		cmd := procs.Command(c.bin, append(args, "--timeout", patience.String())...)
		cmd.Env = append(cmd.Env, "HOME="+dir, "XDG_CONFIG_HOME="+dir)
		return output(t, cmd)
	}
	sett("init", c.Nodes[0].URL, "--cluster-secret-file", secret)
	sett("policy", "put", "app", "--allow", "app/=read,write,delete,watch")
	c.token = sett("token", "create", "app", "--policy", "app")
	trust, err := blackbox.Trust(c.ca)
	must(t, err)
	dial := func(token string) *client.Client {
		cl, err := client.New(client.Config{Endpoints: c.URLs(), TLS: trust, Token: token, Timeout: patience})
		must(t, err)
		t.Cleanup(cl.Close)
		return cl
	}
	c.Client, c.admin = dial(c.token), dial(sett("token", "create", "tests", "--policy", "sett-admin"))
	return c
}

// program returns the command of a program in a workspace. Its token holds for the keys below app/.
func (c *cluster) program(l language, dir, name string, args ...string) *exec.Cmd {
	cmd := c.Command(l.interpreter, append([]string{name + l.extension}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Env, "SETT_TOKEN="+c.token, "SETT_CACERT="+c.ca, "SETT_TIMEOUT="+patience.String(),
		"PYTHONUNBUFFERED=1")
	return cmd
}
