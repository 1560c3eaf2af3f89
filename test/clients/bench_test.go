//go:build linux && !race

package clients

import (
	"context"
	"flag"
	"os/exec"
	"strconv"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

var etcd = flag.String("etcd", "", "the `program` etcd, for a comparison with python3-etcd3gw")

// BenchmarkSequentialGets measures each client, and a plain loop that opens a connection for each get:
//
//	go test ./test/clients -run '^$' -bench . -benchtime 2000x -etcd /usr/bin/etcd
//
// etcd has neither TLS nor tokens, which favors it.
func BenchmarkSequentialGets(b *testing.B) {
	c := startCluster(b, 1)
	_, err := c.Put(b.Context(), "app/key", []byte("value"), client.WriteOptions{})
	must(b, err)
	for _, l := range languages {
		for _, way := range []string{"client", "plain"} {
			b.Run(l.name+"/"+way, func(b *testing.B) { measure(b, c.program(l, l.workspace(b), "gets", way)) })
		}
	}
	if *etcd == "" {
		return
	}
	addrs := procs.Addrs(b, 2)
	url := "http://" + addrs[0]
	procs.Spawn(b, procs.Command(*etcd, "--data-dir", b.TempDir(), "--listen-peer-urls", "http://"+addrs[1],
		"--listen-client-urls", url, "--advertise-client-urls", url))
	await(b, "etcd", func(ctx context.Context) error {
		_, err := blackbox.Fetch(ctx, "GET", url+"/health")
		return err
	})
	b.Run("python/etcd3gw", func(b *testing.B) {
		cmd := procs.Command("/usr/bin/python3", "gets.py", "etcd3gw") // the Python that has Debian's packages
		cmd.Dir, cmd.Env = python.workspace(b), append(cmd.Env, "ETCD="+addrs[0])
		measure(b, cmd)
	})
}

// measure reports the rate that cmd prints for b.N gets. It leaves out the start of the interpreter.
func measure(b *testing.B, cmd *exec.Cmd) {
	cmd.Args = append(cmd.Args, strconv.Itoa(b.N))
	rate, err := strconv.ParseFloat(output(b, cmd), 64)
	must(b, err)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(rate, "gets/s")
}
