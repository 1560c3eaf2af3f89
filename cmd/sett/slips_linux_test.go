package main

import "testing"

func TestSlipsWithFilesAreConfirmedOnATerminal(t *testing.T) {
	o := newOperator(t, t.TempDir())
	t.Chdir(o.dir)
	for line, want := range map[string]string{
		"backup ls": "snapshot list", "backup verify": "snapshot verify", "backup Inspect": "snapshot inspect",
		"backup help": "backup --help", "export help": "export --help",
		"backup now": "^[^-]*--now saves", "backup full": "--now saves",
	} {
		o.onTerminal(line, "n", exitUsage, want)
	}
	o.onTerminal("backup full", "y", exitDone, "Go on")
	o.onTerminal("backup --force full", "n", exitDone, "")
	o.onTerminal("backup ./verify", "n", exitDone, "")

	writeBackupFile(t, o.dir, "keys", []byte(`{"key":"a","value":"b"}`))
	o.onTerminal("export keys", "n", exitOther, "Go on.*--force")
	o.onTerminal("export keys", "y", exitDone, "Go on")
}
