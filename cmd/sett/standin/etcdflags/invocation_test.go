package etcdflags

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestReadsEnvironmentFilesAndManifests(t *testing.T) {
	const pod = "spec:\n  containers:\n  - command: [sh]\n  - command: [/bin/etcd, --name=a]\n    "
	for text, want := range map[string]string{
		"\ufeff# A=1\r\nexport A = \"x y\"\r\nB='$1'": "{[--last] [A=x y B=$1]}",
		"A=1,\\\n2#3\nDAEMON_ARGS=--a --b\n":          "{[--a --b --last] [A=1,2#3]}",
		"\nA=$HOME":                                   ":2: want NAME=VALUE",
		"A=1 # one":                                   ":1: want NAME=VALUE",
		pod + "env: [{name: A, value: '1'}]":          "{[--name=a --last] [A=1]}",
		pod + "args: ['--name=$(A)']":                 "only Kubernetes can resolve",
		pod + "env: [{name: ETCD_A, valueFrom: {}}]":  "only Kubernetes can resolve",
		"spec: {}": "whose command is etcd",
	} {
		file := filepath.Join(t.TempDir(), "file")
		check.Must(t, os.WriteFile(file, []byte(text), 0o600))
		in := Invocation{Args: []string{"--last"}, Environ: []string{"A=0"}}
		read := in.ReadEnvFile
		if strings.HasPrefix(text, "spec:") {
			read = in.ReadManifest
		}
		err := read(file)
		if got := fmt.Sprint(in, err); !strings.Contains(got, want) {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
}
