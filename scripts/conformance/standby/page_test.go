package standby

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/settkv/sett/scripts/conformance/rig"
	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

// page is docs/etcd/standby.md with the addresses and directories of a test.
type page struct {
	pair
	text, dir, proxy string
}

// newPage also writes the programs that take the place of ssh and systemd.
func newPage(p pair) page {
	text, err := os.ReadFile("../../../docs/etcd/standby.md")
	rig.Must(p.t, err)
	dir, proxy := p.source.certs, procs.Addrs(p.t, 1)[0]
	files := map[string]string{
		"store.map": "active etcd\n",
		"ssh":       "#!/bin/sh\nHOST=$1 exec sh -c \"$2\"\n",
		"systemctl": "#!/bin/sh\n[ \"$*\" != 'kill -s KILL etcd' ] || kill -9 $(cat $HOST.pid)\n",
	}
	local := []string{"/etc/haproxy/", dir + "/", "/run/haproxy/", dir + "/", "127.0.0.1:12379", proxy}
	for i, member := range p.source.Nodes {
		files[fmt.Sprintf("etcd-%d.pid", i+1)] = fmt.Sprint(member.Pid())
		local = append(local, fmt.Sprintf("etcd-%d:2379", i+1), member.EtcdAddr,
			fmt.Sprintf("sett-%d:2379", i+1), p.standby.Nodes[i].EtcdAddr)
	}
	for name, content := range files {
		rig.Must(p.t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700))
	}
	rig.Must(p.t, exec.Command(filepath.Join(dir, "ssh"), "", "true").Run()) // or the shell would find the real one
	rig.Must(p.t, os.Symlink(sett(p.t), filepath.Join(dir, "sett")))
	return page{p, strings.NewReplacer(local...).Replace(string(text)), dir, proxy}
}

// blocks returns the code in a language, without the indentation of a list.
func (p page) blocks(language string) (code []string) {
	for _, m := range regexp.MustCompile("(?s)( *)```"+language+"(\n.*?)```").FindAllStringSubmatch(p.text, -1) {
		code = append(code, strings.ReplaceAll(m[2], "\n"+m[1], "\n"))
	}
	return code
}

func (p page) startProxy() {
	path := filepath.Join(p.dir, "haproxy.cfg")
	rig.Must(p.t, os.WriteFile(path, []byte(p.blocks("haproxy")[0]), 0o600))
	rig.Spawn(p.t, exec.Command("haproxy", "-db", "-f", path))
}

func (p page) shell(step string) {
	cmd := p.command("sh", "-ec", step)
	cmd.Dir, cmd.Env = p.dir, append(cmd.Env, "PATH="+p.dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	p.t.Logf("%s%s", step, out)
	rig.Must(p.t, err)
}
