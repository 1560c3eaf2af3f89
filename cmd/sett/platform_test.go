package main

import (
	"bytes"
	"strings"
	"testing"
)

func TestWindowsRefusesOnlyNodeCommands(t *testing.T) {
	for line, refused := range map[string]bool{
		"serve": true, "dev": true, "node inspect": true, "node restore backup": true,
		"serve --help": false, "version": false, "secret new": false,
	} {
		var out bytes.Buffer
		root := (&app{out: &out, err: &out}).root()
		refuseNodeCommands(root, "windows")
		root.SetArgs(strings.Fields(line))
		err := root.ExecuteContext(t.Context())
		if refused && (err == nil || !strings.Contains(err.Error(), "does not run on Windows")) || !refused && err != nil {
			t.Errorf("sett %s: %v; want refused = %v", line, err, refused)
		}
	}
}
