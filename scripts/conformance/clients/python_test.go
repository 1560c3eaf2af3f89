package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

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
