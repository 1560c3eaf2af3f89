package fsm

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// usage returns the resources that this process has used so far: CPU time, and bytes written to files.
func usage(b *testing.B) (cpu time.Duration, written int64) {
	b.Helper()
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	io, err := os.ReadFile("/proc/self/io")
	long.Need(b, "/proc/self/io", err, os.ErrNotExist)
	for line := range strings.Lines(string(io)) {
		if n, ok := strings.CutPrefix(line, "wchar: "); ok {
			if _, err := fmt.Sscan(n, &written); err != nil {
				b.Fatal(err)
			}
		}
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()), written
}

// applyPuts applies one entry of n puts; key makes the key of each.
func (m *machine) applyPuts(n int, key func() string, value []byte) {
	m.t.Helper()
	cmds := make([][]byte, n)
	for i := range cmds {
		var err error
		if cmds[i], err = encodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key(), Value: value}}}, 0); err != nil {
			m.t.Fatal(err)
		}
	}
	for _, r := range m.apply(cmds...) {
		if r.Err != nil {
			m.t.Fatal(r.Err)
		}
	}
	m.log = nil // nothing restarts this machine
}

// churn returns a function that returns the numbers below n, one per call, in a scattered order.
func churn(n int) func() string {
	i := 0
	return func() string {
		i++
		return fmt.Sprintf("key-%08d", i*7919%n)
	}
}

// BenchmarkApply overwrites 20 000 keys, several per entry.
func BenchmarkApply(b *testing.B) {
	for _, size := range []int{256, 1024} {
		for _, delivery := range []int{1, 8, 64} {
			b.Run(fmt.Sprintf("size=%d/delivery=%d", size, delivery), func(b *testing.B) {
				m, key, value := newMachine(b), churn(20_000), bytes.Repeat([]byte("v"), size)
				for range 200 {
					m.applyPuts(100, key, value)
				}
				b.ResetTimer()
				cpu, written := usage(b)
				for i := 0; i < b.N; i += delivery {
					m.applyPuts(delivery, key, value)
				}
				cpuAfter, writtenAfter := usage(b)
				b.ReportMetric(float64(cpuAfter-cpu)/float64(b.N)/1000, "cpu-µs/op")
				b.ReportMetric(float64(writtenAfter-written)/float64(b.N), "written-B/op")
			})
		}
	}
}

// BenchmarkBusyApply overwrites 400 000 keys in full entries, as on a big server. Its time is the serial time of a put, if a CPU is free
// for each goroutine.
func BenchmarkBusyApply(b *testing.B) {
	m, key, value := newMachine(b), churn(400_000), make([]byte, 256)
	for range 500 {
		_, _ = rand.Read(value)
		m.applyPuts(800, key, value)
	}
	b.ResetTimer()
	cpu, _ := usage(b)
	for i := 0; i < b.N; i += 800 {
		m.applyPuts(800, key, value)
	}
	cpuAfter, _ := usage(b)
	b.ReportMetric(float64(cpuAfter-cpu)/float64(b.N)/1000, "cpu-µs/op")
}

// BenchmarkDirectories overwrites keys that share their directories, and keys that have directories of their own.
func BenchmarkDirectories(b *testing.B) {
	for _, name := range []string{"%s", "app/users/%s", "users/%s/profile", "%s/a/b/profile"} {
		b.Run(name, func(b *testing.B) {
			m, next, value := newMachine(b), churn(100_000), bytes.Repeat([]byte("v"), 256)
			key := func() string { return fmt.Sprintf(name, next()) }
			for range 500 {
				m.applyPuts(200, key, value)
			}
			b.ResetTimer()
			cpu, written := usage(b)
			for i := 0; i < b.N; i += 32 {
				m.applyPuts(32, key, value[:200+i/32%56]) // a size that changes the counters
			}
			cpuAfter, writtenAfter := usage(b)
			b.ReportMetric(float64(cpuAfter-cpu)/float64(b.N)/1000, "cpu-µs/op")
			b.ReportMetric(float64(writtenAfter-written)/float64(b.N), "written-B/op")
		})
	}
}

// BenchmarkRead reads a store of 100 000 keys with ten versions each.
func BenchmarkRead(b *testing.B) {
	const keys = 100_000
	m, key, value := newMachine(b), churn(keys), bytes.Repeat([]byte("v"), 256)
	for range keys * 10 / 200 {
		m.applyPuts(200, key, value)
	}
	newest := m.Info().Revision
	scan := func(b *testing.B, rev kv.Revision, most int) {
		for b.Loop() {
			s, err := m.Scan(kv.Scan{}, rev)
			if err != nil {
				b.Fatal(err)
			}
			n := 0
			for n < most && s.Next() {
				n++
			}
			s.Close()
			if n != most || s.Err() != nil {
				b.Fatal(n, s.Err())
			}
		}
	}
	for name, rev := range map[string]kv.Revision{"newest": 0, "1000 back": newest - 1000, "half-way back": newest / 2} {
		b.Run("get/"+name, func(b *testing.B) {
			for b.Loop() {
				if _, _, err := m.Get(key(), rev); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("page/"+name, func(b *testing.B) { scan(b, rev, 100) })
		b.Run("scan/"+name, func(b *testing.B) { scan(b, rev, keys) })
	}
}

// BenchmarkHotKey overwrites one key again and again, with all history kept.
func BenchmarkHotKey(b *testing.B) {
	m, value := newMachine(b), bytes.Repeat([]byte("v"), 1024)
	var longest time.Duration
	for i := 0; i < b.N; i += 64 {
		began := time.Now()
		m.applyPuts(64, func() string { return "hot" }, value)
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(float64(m.biggestTable())/(1<<20), "biggest-table-MB")
	b.ReportMetric(float64(longest.Milliseconds()), "longest-ms")
}

// BenchmarkQueue takes the first job of a queue after a million finished ones.
func BenchmarkQueue(b *testing.B) {
	m := newMachine(b)
	const jobs = 1_000_000
	for i := range jobs / 10_000 {
		ops := make([]kv.Op, 10_000)
		for j := range ops {
			ops[j] = put(fmt.Sprintf("q/%09d", i*10_000+j), "job")
		}
		m.mustTxn(ops...)
		m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("q/")})
		m.log = nil
	}
	next, taken := jobs, 0
	pop := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("q/"), Limit: 1}
	began := time.Now()
	m.mustTxn(pop)
	first := time.Since(began)
	for b.Loop() {
		m.mustTxn(put(fmt.Sprintf("q/%09d", next), "job"))
		next++
		taken += int(m.mustTxn(pop).Ops[0].Deleted)
		m.log = nil
	}
	b.ReportMetric(float64(first.Microseconds())/1000, "first-ms")
	if taken != next-jobs {
		b.Fatalf("%d jobs taken of %d", taken, next-jobs)
	}
}
