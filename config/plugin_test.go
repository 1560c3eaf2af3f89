package config_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestBadgerPluginSettings(t *testing.T) {
	l := mustLoad(t, input{yaml: "badger:\n  enabled: true\n  single_bucket_mode: false\n  path: ./store\n"})
	if got := l.Config.Badger.Path; got != "./store" {
		t.Errorf("badger.path is %q", got)
	}
	var table bytes.Buffer
	if err := l.Print(&table); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(strings.Split(table.String(), "\n"), func(row string) bool {
		return strings.HasPrefix(row, "badger.single_bucket_mode") && strings.Contains(row, "no effect: all keys are in one database")
	}) {
		t.Errorf("the table does not explain single_bucket_mode:\n%s", &table)
	}
	for yaml, want := range map[string]string{
		"badger: {enabled: false}":             "Badger is the only storage engine",
		"data-dir: a\nbadger: {path: ./a/}":    "must not be data-dir",
		"data-dir: a/b/c\nbadger: {path: a/b}": "must not be data-dir",
	} {
		if _, _, err := load(t, input{yaml: yaml}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", yaml, err, want)
		}
	}
}
