package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

func TestImportAppliesPutsAndDeletes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.writeWith(s.leased(), "leased=1")
	rev := s.write("a=1 b=1 c=1 q/_jobs/1=1 same=1")
	chain := s.save(0)
	s.write("a=2 b")
	chain.data = append(chain.data, s.save(rev).data...)
	s.write("a=3 b=3 c leased=3 other=3 q/_jobs/1")
	s.merges(chain, restore.Options{Mode: restore.Merge, Prefix: "c"}, "c:add")
	for _, dry := range []bool{true, false} {
		o := restore.Options{Mode: restore.Merge, DryRun: dry, Force: true}
		s.merges(chain, o, "a:change b:delete q/_jobs/1:add", "1 jobs", "1 keys are skipped")
	}
	s.has("a=2 c=1 leased=3 other=3 q/_jobs/1=1 same=1")
}

// counting counts the bytes of responses.
type counting struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (c counting) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

func TestImportReadsOnlyItsOwnKeys(t *testing.T) {
	t.Parallel()
	const big = 100_000
	var read atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: testnode.Start(t).HTTPAddr()})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy.ServeHTTP(counting{w, &read}, r)
	}))
	t.Cleanup(server.Close)
	s := dial(t, server.URL)
	s.write("a=1 z=1")
	file := s.save(0)
	s.write("a m=" + strings.Repeat("x", big))
	read.Store(0)
	s.merges(file, restore.Options{Mode: restore.Merge, DryRun: true}, "a:add")
	if n := read.Load(); n == 0 || n > big {
		t.Errorf("the comparison read %d bytes", n)
	}
}

func TestLimitsAreCheckedBeforeAnyChange(t *testing.T) {
	t.Parallel()
	from, to := newSite(t), newSite(t)
	from.write("k/a=1 v/a=1 r/a=1 k/" + strings.Repeat("x", 64) + "=1")
	from.write("v/x=" + strings.Repeat("x", 950_000) + " r/x=" + strings.Repeat("\xff", 850_000))
	_, err := to.ChangeSettings(t.Context(), kv.SettingsChange{
		MaxKeyBytes: new(uint64(64)), MaxValueBytes: new(uint64(900_000)), MaxRequestBytes: new(uint64(1 << 20)),
	})
	check.Must(t, err)
	file := from.save(0)
	for _, mode := range []restore.Mode{restore.Replace, restore.Merge, restore.AddMissing} {
		for _, part := range []string{"key", "value", "request"} {
			to.merges(file, restore.Options{Mode: mode, Prefix: part[:1]}, "", "the "+part+" is bigger")
		}
	}
	to.has("")
}

func TestSourceThatChangesIsAnError(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, change := range []string{"a=2", "a", "b=1"} {
		s.write("a=1")
		file := s.save(0)
		s.write(change)
		newer := s.save(0)
		s.write("a=3")
		file.meanwhile = func() { file.data = newer.data }
		s.merges(file, restore.Import(), "", "error: the source has changed")
	}
}

func TestMissingOnlySparesAKeyThatWasJustCreated(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.write("k1=old k2=old k3=old")
	file := s.save(0)
	s.write("k1 k2 k3")
	file.meanwhile = func() { s.write("k2=new") }
	s.merges(file, restore.Options{Mode: restore.AddMissing}, "k1:add k3:add", "1 missing keys were created")
	s.has("k1=old k2=new k3=old")
}

func TestRestoreOfAPrefixReportsOtherWriters(t *testing.T) {
	t.Parallel()
	const mixed = "error: other clients wrote"
	s, o := newSite(t), restore.Options{Prefix: "p/"}
	for _, c := range []struct {
		write, says string
		compact     bool
	}{
		{"p/same=2", mixed, false}, {"p/same", mixed, false}, {"p/new=1", mixed, false}, {"p/same=2", mixed, true},
		{"p/a=3", "none of those changes remains", false},
	} {
		s.write("p/a=1 p/same=1")
		file := s.save(0)
		s.write("p/a=2")
		file.meanwhile = func() {
			s.write(c.write)
			if c.compact {
				s.compact()
			}
		}
		s.merges(file, o, "p/a:change", c.says)
	}
}

func TestJobsComeBackOnlyByForce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const objection, added = "2 jobs of queues would come back", "p/banner:add p/q/_jobs/1:add p/q/_jobs/2:add"
	s.write("p/q/_jobs/1=a p/q/_jobs/2=b p/q/_jobs/3=c p/banner=x")
	file := s.save(0)
	for _, mode := range []restore.Mode{restore.Replace, restore.AddMissing, restore.Merge} {
		o := restore.Options{Mode: mode, Prefix: "p/"}
		s.write("p/banner")
		s.merges(file, o, "p/banner:add")
		s.write("p/q/_jobs/1 p/q/_jobs/2 p/banner")
		s.merges(file, o, "", objection, "give --force")
		s.has("p/q/_jobs/3=c")
		o.Force = true
		s.merges(file, o, added, objection)
	}
	newSite(t).merges(file, restore.Import(), added+" p/q/_jobs/3:add")
	s.write("p/q/_jobs/1")
	s.merges(file, restore.Options{DryRun: true}, "p/q/_jobs/1:add") // the preview of a whole restore
}

func TestRestoreFreesNoJobThatItRemoves(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.write("q/banner=x")
	file := s.save(0)
	for id := range 3000 / batchKeys {
		var add kv.Txn
		for i := range batchKeys / 2 {
			for _, directory := range []string{jobkey.Idle, jobkey.Jobs} {
				add.Then = append(add.Then, kv.Op{Kind: kv.OpPut, Key: fmt.Sprint("q", directory, id, "-", i)})
			}
		}
		_, err := s.Txn(t.Context(), add)
		check.Must(t, err)
	}
	before := s.write("other=x")
	o := restore.Options{Mode: restore.Replace, Prefix: "q/"}
	done, err := Cluster{Client: s.Client}.Merge(t.Context(), file, o, func(string, restore.Action) {})
	check.Must(t, err)
	if done.Revision < before+2 {
		t.Fatal("the restore took only one revision")
	}
	for rev := before; rev <= done.Revision; rev++ {
		count := func(directory string) int {
			at := client.ListOptions{ReadOptions: kv.ReadOptions{Revision: rev}, Limit: 2000}
			page, err := s.List(t.Context(), kv.PrefixRange("q"+directory), at)
			check.Must(t, err)
			return len(page.Items)
		}
		if jobs, delays := count(jobkey.Jobs), count(jobkey.Idle); jobs > delays {
			t.Fatalf("revision %d has %d jobs, and only %d delays", rev, jobs, delays)
		}
	}
}

func TestLocksAndEndedLeasesAreNoWriters(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ending, holder := s.leased(), s.leased()
	s.writeWith(ending, "p/ends=1 p/returns=1")
	s.writeWith(client.WriteOptions{TTL: time.Hour}, "p/ttl=1")
	file := s.save(0)
	s.writeWith(ending, "p/later=1")
	s.write("p/returns p/ttl")
	file.meanwhile = func() {
		s.writeWith(holder, "outside=1 "+kv.ClaimKey("p/lock", holder.Lease)+"=")
		check.Must(t, s.Revoke(t.Context(), ending.Lease, client.OnceOptions{}))
	}
	s.merges(file, restore.Options{Prefix: "p/"}, "p/later:delete p/returns:add p/ttl:add")
}
