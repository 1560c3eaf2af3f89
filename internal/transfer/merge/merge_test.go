package merge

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
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/testnode"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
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
	s.merges(chain, transfer.Options{Mode: transfer.Merge, Prefix: "c"}, "c:add")
	for _, dry := range []bool{true, false} {
		o := transfer.Options{Mode: transfer.Merge, DryRun: dry}
		s.merges(chain, o, "a:change b:delete q/_jobs/1:add", "1 keys are skipped", "1 jobs")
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
	s.merges(file, transfer.Options{Mode: transfer.Merge, DryRun: true}, "a:add")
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
	for _, mode := range []transfer.Mode{transfer.Replace, transfer.Merge, transfer.AddMissing} {
		for _, part := range []string{"key", "value", "request"} {
			to.merges(file, transfer.Options{Mode: mode, Prefix: part[:1]}, "", "the "+part+" is bigger")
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
		s.merges(file, transfer.Import(), "", "error: the source has changed")
	}
}

func TestMissingOnlySparesAKeyThatWasJustCreated(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.write("k1=old k2=old k3=old")
	file := s.save(0)
	s.write("k1 k2 k3")
	file.meanwhile = func() { s.write("k2=new") }
	s.merges(file, transfer.Options{Mode: transfer.AddMissing}, "k1:add k3:add", "1 missing keys were created")
	s.has("k1=old k2=new k3=old")
}

func TestRestoreOfAPrefixReportsOtherWriters(t *testing.T) {
	t.Parallel()
	const mixed = "error: other clients wrote"
	s, o := newSite(t), transfer.Options{Prefix: "p/"}
	for _, c := range []struct {
		write, says string
		compact     bool
	}{
		{"p/same=2", mixed, false}, {"p/same", mixed, false}, {"p/new=1", mixed, false}, {"p/same=2", mixed, true},
		{"p/a=3", "none of those changes remains", false}, {"outside=1", "can't tell", true},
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

func TestRestoreCountsJobsThatRunAgain(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.write("p/q/_jobs/1=a p/q/_jobs/2=b p/q/_jobs/3=c p/banner=x")
	file := s.save(0)
	for _, mode := range []transfer.Mode{transfer.Replace, transfer.AddMissing} {
		s.write("p/q/_jobs/1 p/q/_jobs/2 p/banner")
		s.merges(file, transfer.Options{Mode: mode, Prefix: "p/"}, "p/banner:add p/q/_jobs/1:add p/q/_jobs/2:add",
			"2 jobs of queues come back and will run again")
	}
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
	o := transfer.Options{Mode: transfer.Replace, Prefix: "q/"}
	done, err := Job{Client: s.Client, Source: file, Options: o, Found: func(string, transfer.Action) {}}.Run(t.Context())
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
	s.merges(file, transfer.Options{Prefix: "p/"}, "p/later:delete p/returns:add p/ttl:add")
}
