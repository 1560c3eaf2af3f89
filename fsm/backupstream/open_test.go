package backupstream_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

type options = backupstream.Options

// example returns the machine of the package comment, with the lease 7.
func example(t *testing.T) *testfsm.Machine {
	t.Helper()
	m := testfsm.New(t)
	m.MustApply(1000, fsm.EncodeLevel(fsm.Level), testfsm.Grant(7, time.Hour))
	m.Write(testfsm.Put("a", "1"), testfsm.Put("b", "1"))
	m.Write(testfsm.Put("a", "2"))
	m.Write(testfsm.Delete("a"))
	return m
}

// entries reads and closes b.
func entries(t *testing.T, b kv.Backup) string {
	t.Helper()
	defer b.Close()
	var all []string
	for b.Next() {
		switch e := b.Entry(); {
		case e.Deleted:
			all = append(all, "-"+e.Item.Key)
		case e.Item.Key == "":
			all = append(all, fmt.Sprintf("lease%d", e.Item.Lease))
		default:
			all = append(all, fmt.Sprintf("%s=%.3s", e.Item.Key, e.Item.Value))
		}
	}
	check.Must(t, b.Err())
	return strings.Join(all, " ")
}

func TestOptionsSelectTheEntries(t *testing.T) {
	t.Parallel()
	m := example(t)
	for opts, want := range map[options]string{
		{}:                        "b=1",
		{Revision: 3}:             "a=2 b=1",
		{Revision: 3, Start: "b"}: "b=1",
		{Leases: true}:            "lease7 b=1",
		{Since: 2}:                "-a",
		{Since: 2, Revision: 3}:   "a=2",
		{Since: 2, Journal: true}: "a=2 -a",
	} {
		b, err := m.Backups().Open(opts)
		check.Must(t, err)
		if got := entries(t, b); got != want || b.More {
			t.Errorf("%+v: %q with More %v, want %q", opts, got, b.More, want)
		}
	}
}

func TestContradictoryOptionsAreRejected(t *testing.T) {
	t.Parallel()
	m := example(t)
	for _, opts := range []options{
		{Since: 2, Leases: true}, {Since: 2, Start: "b"}, {Journal: true, Leases: true},
		{Since: 2, Journal: true, Revision: 3},
	} {
		b, err := m.Backups().Open(opts)
		if err == nil {
			b.Close()
		}
		if !errors.Is(err, kv.ErrInternal) {
			t.Errorf("%+v: %v", opts, err)
		}
	}
}

func TestSeriesHasTheEntriesOfItsPart(t *testing.T) {
	t.Parallel()
	m := example(t)
	for q, want := range map[role.Query]string{
		{Part: role.PartHead}:                 "",
		{Part: role.PartSetup}:                "",
		{Part: role.PartLeases}:               "lease7",
		{Part: role.PartKeys, Revision: 3}:    "a=2 b=1",
		{Part: role.PartCopy}:                 "lease7 b=1",
		{Part: role.PartChanges, Revision: 2}: "a=2 -a",
	} {
		b, err := m.Backups().Series(q, "n1", nil).Next(t.Context())
		check.Must(t, err)
		if got := entries(t, b); got != want || (b.Manifest.Setup != nil) != (q.Part == role.PartSetup) {
			t.Errorf("%+v: %q with the setup %v, want %q", q, got, b.Manifest.Setup, want)
		}
	}
}

func TestSeriesSendsABacklogInSteps(t *testing.T) {
	t.Parallel()
	m := example(t)
	for _, key := range []string{"c", "d", "e"} {
		m.Write(testfsm.Put(key, strings.Repeat("v", 600_000)))
	}
	series := m.Backups().Series(role.Query{Part: role.PartChanges, Revision: 4}, "n1", nil)
	var files []string
	for more := true; more; {
		b, err := series.Next(t.Context())
		check.Must(t, err)
		files = append(files, entries(t, b))
		more = b.More
	}
	if len(files) < 2 || strings.Join(files, " ") != "c=vvv d=vvv e=vvv" {
		t.Errorf("the files are %q", files)
	}
}
