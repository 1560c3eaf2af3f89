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

func TestGossipKeyGivesTheClusterSecret(t *testing.T) {
	secrets := func(in input) [][]byte {
		t.Helper()
		s, err := mustLoad(t, in).Config.Secrets()
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	in := input{args: []string{"--raft-addr", "10.0.0.1:7000", "--gossip-key", key(1, 32) + "," + key(2, 16) + "," + key(3, 24)}}
	got := secrets(in)
	if want := secrets(input{args: []string{"--cluster-secret", key(1, 32)}}); len(got) != 3 || !bytes.Equal(got[0], want[0]) {
		t.Fatalf("the secrets are %x, want three that begin with %x", got, want[0])
	}
	if len(got[1]) != 32 || len(got[2]) != 32 || bytes.Equal(got[1], got[2]) {
		t.Errorf("the short keys give the secrets %x and %x", got[1], got[2])
	}
	l := mustLoad(t, in)
	var table bytes.Buffer
	if err := l.Print(&table); err != nil || strings.Contains(table.String(), key(1, 32)) {
		t.Errorf("the table shows the key: %v\n%s", err, &table)
	}
	if len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0], "deprecated") {
		t.Errorf("warnings: %q", l.Warnings)
	}
	for want, args := range map[string][]string{
		"16, 24 or 32 bytes":            {"--gossip-key", key(1, 15)},
		"cannot go with cluster-secret": {"--gossip-key", key(1, 32), "--cluster-secret", key(2, 32)},
	} {
		if _, _, err := load(t, input{args: args}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}
