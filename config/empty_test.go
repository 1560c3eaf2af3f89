package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func loadYAML(t *testing.T, text string) (*Loaded, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "sett.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Sources{Environ: []string{"SETT_CONFIG=" + file, "DATA=/srv"}})
}

func TestEmptyOptionalSettingInAFileMeansItsDefault(t *testing.T) {
	l, err := loadYAML(t, "id:\nbackup-target: \"\"\nbadger:\n  enabled: true\n  path: ''\n  mem_table_size: 1048576\n")
	if err != nil {
		t.Fatal(err)
	}
	c := l.Config
	if !c.IDIsDefault || c.BackupTarget != "" || c.Badger.Path != "" || c.Badger.MemTableBytes != minMemTableBytes {
		t.Errorf("got %+v", c)
	}
	// The node would start without its data.
	if _, err := loadYAML(t, "data-dir: ''\n"); err == nil {
		t.Error("an empty data-dir is accepted")
	}
}

func TestUnexpandedTemplateIsNoPath(t *testing.T) {
	for _, path := range []string{"$[[env.DATA]]/a", "/{{ data }}", "<%= @data %>", "/%{data}", "%APPDATA%/sett"} {
		if _, err := loadYAML(t, "data-dir: '"+path+"'\n"); err == nil || !strings.Contains(err.Error(), "template") {
			t.Errorf("%s: %v", path, err)
		}
	}
	for path, want := range map[string]string{"${DATA}/a": "/srv/a", "/a%20b%20c/{d}": "/a%20b%20c/{d}"} {
		if l, err := loadYAML(t, "data-dir: '"+path+"'\n"); err != nil || l.Config.DataDir != want {
			t.Errorf("%s: %v", path, err)
		}
	}
}
