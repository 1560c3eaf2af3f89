package engine

import (
	"fmt"
	"math/rand"
	"testing"
)

func benchValue() []byte {
	v := make([]byte, 256)
	rand.New(rand.NewSource(1)).Read(v)
	return v
}

// BenchmarkCommit commits batches of several commands, each of which writes a key and an event.
func BenchmarkCommit(b *testing.B) {
	for _, batch := range []int{1, 64} {
		b.Run(fmt.Sprintf("batch=%d", batch), func(b *testing.B) {
			e := open(b, freshDir(b), func(c *Config) { c.GCEnabled = true })
			value := benchValue()
			state := make([]byte, 40)
			b.ReportAllocs()
			b.ResetTimer()
			w := begin(b, e)
			for i := range b.N {
				w.Set(fmt.Appendf(nil, "d%07d", rand.Intn(1e6)), value)
				w.Set(fmt.Appendf(nil, "e%08d", i), state)
				if i%batch == batch-1 {
					must(b, w.Commit(state))
					w = begin(b, e)
				}
			}
			must(b, w.Commit(state))
		})
	}
}

const benchKeys = 200_000

func benchEngine(b *testing.B) *Engine {
	b.Helper()
	dir := freshDir(b)
	e := open(b, dir)
	value := benchValue()
	for i := range benchKeys / 100 {
		w := begin(b, e)
		for k := range 100 {
			w.Set(fmt.Appendf(nil, "d%07d", i*100+k), value)
		}
		must(b, w.Commit(nil))
	}
	must(b, e.Close())
	return open(b, dir)
}

func BenchmarkGet(b *testing.B) {
	e := benchEngine(b)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			r, err := e.Read()
			if err != nil {
				b.Error(err)
				return
			}
			if _, found, err := r.Get(fmt.Appendf(nil, "d%07d", rand.Intn(benchKeys))); !found || err != nil {
				b.Errorf("found %v, %v", found, err)
			}
			r.Close()
		}
	})
}

// BenchmarkScan reads 1000 keys and values per iteration, with one scan or with a new scan for each key.
func BenchmarkScan(b *testing.B) {
	e := benchEngine(b)
	b.Run("1000 keys", func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			r := read(b, e)
			it := r.Scan(ScanOptions{Start: fmt.Appendf(nil, "d%07d", rand.Intn(benchKeys-1000)), End: []byte("e")})
			for range 1000 {
				if !it.Next() {
					b.Fatal(it.Err())
				}
			}
			it.Close()
			r.Close()
		}
	})
	for name, scan := range map[string]func(*Reader, ScanOptions) *Iterator{
		"20 keys": (*Reader).Scan, "20 keys, far beyond the spans": (*Reader).ScanCached,
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			r := read(b, e)
			var key string
			for b.Loop() {
				it := scan(r, ScanOptions{Start: fmt.Appendf(nil, "d%07d", rand.Intn(benchKeys-20)), End: []byte("e")})
				for range 20 {
					if !it.Next() {
						b.Fatal(key, it.Err())
					}
					key = it.KeyString()
				}
				it.Close()
			}
		})
	}
	b.Run("first key again and again", func(b *testing.B) {
		b.ReportAllocs()
		r := read(b, e)
		for range b.N {
			it := r.Scan(ScanOptions{Start: fmt.Appendf(nil, "d%07d", rand.Intn(benchKeys-1000)), End: []byte("e")})
			if !it.Next() {
				b.Fatal(it.Err())
			}
			it.Close()
		}
	})
}

// BenchmarkExport exports and restores a store of 200 000 keys.
func BenchmarkExport(b *testing.B) {
	e := benchEngine(b)
	b.Run("export", func(b *testing.B) {
		for range b.N {
			r := read(b, e)
			n := 0
			must(b, r.Export(func(rec Record) error { n += len(rec.Key) + len(rec.Value); return nil }))
			b.SetBytes(int64(n))
			r.Close()
		}
	})
	b.Run("restore", func(b *testing.B) {
		for range b.N {
			must(b, restored(b, e).Close())
		}
	})
}
