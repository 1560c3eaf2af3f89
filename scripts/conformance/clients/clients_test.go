// Package clients runs programs of Debian that use etcd.
package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// need skips the test unless the file is there.
func need(t *testing.T, pattern, packages string) string {
	found, _ := filepath.Glob(pattern)
	if len(found) == 0 {
		t.Skipf("SKIPPED: %s is missing; install %s", pattern, packages)
	}
	return found[0]
}

// patroniOverrides makes the configuration of examples/patroni quick, and leaves no shared memory behind after a kill.
const patroniOverrides = `
bootstrap:
  dcs: {ttl: 20, loop_wait: 1, retry_timeout: 9}
  initdb: [data-checksums, encoding: UTF8, no-sync]
postgresql:
  parameters: {dynamic_shared_memory_type: mmap}
`

// database is a PostgreSQL under Patroni.
type database struct {
	host, dir, bin string
	patroni        *rig.Process
}

func startDatabase(t *testing.T, c *rig.Cluster) *database {
	program := need(t, "/usr/bin/patroni", "patroni")
	d := &database{host: rig.Host(), bin: filepath.Dir(need(t, "/usr/lib/postgresql/*/bin/initdb", "postgresql"))}
	var err error
	d.dir, err = os.MkdirTemp("", "patroni") // another user can't enter t.TempDir
	rig.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(d.dir) })
	rig.Must(t, os.CopyFS(d.dir, os.DirFS("../../../examples/patroni")))
	rig.Must(t, os.WriteFile(filepath.Join(d.dir, "test.yml"), []byte(patroniOverrides), 0o644))
	cmd := exec.Command("./run.sh", d.host, ".")
	cmd.Env = append(os.Environ(), "SETT_ENDPOINTS="+strings.Join(c.Endpoints, ","), "PATH="+d.bin+":"+filepath.Dir(program)+":/bin",
		"PATRONI_SUPERUSER_PASSWORD=super", "PATRONI_REPLICATION_PASSWORD=replica",
		"PATRONI_RESTAPI_LISTEN="+d.host+":18008", "PATRONI_POSTGRESQL_LISTEN="+d.host+":15432")
	if cmd.Dir = d.dir; os.Getuid() == 0 { // PostgreSQL refuses to run as root
		u, err := user.Lookup("postgres")
		rig.Must(t, err)
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		rig.Must(t, os.Chown(d.dir, uid, gid))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	d.patroni = rig.Spawn(t, cmd)
	t.Cleanup(d.kill)
	return d
}

// kill ends Patroni, and PostgreSQL, which has a process group of its own.
func (d *database) kill() {
	d.patroni.Kill()
	file := filepath.Join(d.dir, "data", "postmaster.pid")
	b, _ := os.ReadFile(file)
	line, _, _ := strings.Cut(string(b), "\n")
	if pid, _ := strconv.Atoi(line); pid > 1 {
		_ = syscall.Kill(pid, syscall.SIGKILL)
		_ = os.Remove(file)
	}
}

// await repeats a statement until it returns want.
func (d *database) await(t *testing.T, statement, want string) {
	t.Helper()
	rig.Await(t, statement, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, filepath.Join(d.bin, "psql"), "-XAtq", "-h", d.host, "-p", "15432", "-d", "user=postgres password=super", "-c", statement).CombinedOutput()
		if err != nil || strings.TrimSpace(string(out)) != want {
			return errors.Join(err, fmt.Errorf("got %q, want %q", out, want))
		}
		return nil
	})
}

// TestPatroni shows that the death of Sett's leader leaves the primary alone, and that the death of the primary promotes the replica.
func TestPatroni(t *testing.T) {
	c := rig.Start(t, 3)
	primary := startDatabase(t, c)
	primary.await(t, "create table t as select 1 as n", "")
	replica := startDatabase(t, c)
	replica.await(t, "select sum(n) from t", "1")
	holder := func() (name string, since int64) {
		rig.Await(t, "Patroni's leader key", func(ctx context.Context) error {
			r, err := c.Client.Get(ctx, "/service/example/leader")
			if err != nil || r.Count != 1 {
				return errors.Join(err, errors.New("no key"))
			}
			name, since = string(r.Kvs[0].Value), r.Kvs[0].CreateRevision
			return nil
		})
		return name, since
	}
	_, first := holder()

	restart := c.KillLeader()
	primary.await(t, "insert into t values (2)", "")
	replica.await(t, "select sum(n) from t", "3")
	restart()
	if name, since := holder(); name != primary.host || since != first {
		t.Fatalf("%s leads since revision %d, want %s since %d", name, since, primary.host, first)
	}

	primary.kill()
	replica.await(t, "insert into t values (4)", "")
	replica.await(t, "select sum(n) from t", "7")
	if name, _ := holder(); name != replica.host {
		t.Errorf("%s leads, want %s", name, replica.host)
	}
}

func TestPython(t *testing.T) {
	for _, library := range []string{"etcd3", "etcd3gw"} {
		t.Run(library, func(t *testing.T) {
			need(t, "/usr/lib/python3/dist-packages/"+library, "python3-"+library)
			host, port, _ := strings.Cut(strings.TrimPrefix(rig.Start(t, 1).Endpoints[0], "http://"), ":")
			rig.Output(t, exec.Command("/usr/bin/python3", "testdata/use_"+library+".py", host, port))
		})
	}
}

// TestOldEtcdctl uses Debian's etcdctl, which is some releases behind. Its lock command uses etcd's recipe, not the Lock service.
func TestOldEtcdctl(t *testing.T) {
	program, c := need(t, "/usr/bin/etcdctl", "etcd-client"), rig.Start(t, 3)
	for _, step := range []struct{ command, want string }{
		{"put a 1", "OK"},
		{"get a --print-value-only", "1"},
		{"lock l echo held", "held"},
		{"member list", c.Endpoints[2]},
		{"endpoint status --cluster", "true"},
		{"endpoint hashkv --cluster", c.Endpoints[1]},
		{"defrag", "Finished"},
		{"del a", "1"},
	} {
		args := append([]string{"--endpoints", c.Endpoints[0], "--command-timeout", "1m", "--dial-timeout", "1m"}, strings.Fields(step.command)...)
		if got := rig.Output(t, exec.Command(program, args...)); !strings.Contains(got, step.want) {
			t.Errorf("%s prints %q, want %q in it", step.command, got, step.want)
		}
	}
}
