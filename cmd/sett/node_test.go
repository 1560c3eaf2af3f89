package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestNodeCommandsFindTheDirectoryOfServe names directories and key files that don't exist. Each error names the one that was tried.
func TestNodeCommandsFindTheDirectoryOfServe(t *testing.T) {
	t.Parallel()
	in := func(name string) string { return filepath.Join(t.TempDir(), name) }
	file := in("sett.yml")
	if err := os.WriteFile(file, []byte("data-dir: "+in("of-file")), 0o600); err != nil {
		t.Fatal(err)
	}
	// As in the image. No node would start with this address, because the cluster secret is missing.
	image := []string{"SETT_DEFAULT_DATA_DIR=" + in("of-image"), "SETT_DEFAULT_RAFT_ADDR=0.0.0.0:7000"}
	key := []string{"SETT_BADGER_ENCRYPTION_KEY_FILE=" + in("key-of-variable")}
	for _, tt := range []struct {
		env, args []string
		want      string
	}{
		{want: "of-image"},
		{args: []string{"--config", file}, want: "of-file"},
		{env: []string{"SETT_CONFIG=" + file}, want: "of-file"},
		{env: []string{"SETT_CONFIG=" + file, "SETT_DATA_DIR=" + in("of-variable")}, want: "of-variable"},
		{env: []string{"SETT_CONFIG=" + in("missing")}, args: []string{"--data-dir", in("of-flag")}, want: "of-flag"},
		{env: key, want: "key-of-variable"},
		{env: key, args: []string{"--config", file, "--data-dir", in("of-flag")}, want: "key-of-variable"},
		{env: key, args: []string{"--data-dir", in("of-flag")}, want: "of-flag"},
		{env: key, args: []string{"--encryption-key-file", in("other-key")}, want: "other-key"},
	} {
		for _, command := range []string{"inspect", "recover"} {
			if r := sett(t, "", append(tt.env, image...), append([]string{"node", command}, tt.args...)...); !strings.Contains(r.stderr, tt.want) {
				t.Errorf("%q node %s %q: %+v; want %s", tt.env, command, tt.args, r, tt.want)
			}
		}
	}
}
