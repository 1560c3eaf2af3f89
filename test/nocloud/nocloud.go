// Package nocloud keeps tests away from the cloud accounts and metadata services of the machine that runs them.
package nocloud

import (
	"os"
	"strings"
)

// Isolate removes all AWS credentials and trace collectors from the environment of this process and its children, and switches off
// the lookup of instance roles. Call it at the start of TestMain or main.
func Isolate() {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "OTEL_") {
			must(os.Unsetenv(name))
		}
	}
	must(os.Setenv("AWS_EC2_METADATA_DISABLED", "true"))
	must(os.Setenv("AWS_CONFIG_FILE", os.DevNull))
	must(os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
