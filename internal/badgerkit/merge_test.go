package badgerkit

import (
	"testing"

	badger "github.com/dgraph-io/badger/v2"
)

// TestMerge: a merge can be stopped before each step. Badger's own compactions continue meanwhile, so that writes don't
// have to wait.
func TestMerge(t *testing.T) {
	t.Parallel()
	dir := deep(t, plain)
	write := func(db *badger.DB, from int) {
		t.Helper()
		wb := db.NewWriteBatch()
		for i := range deepKeys {
			if err := wb.Set(key(from+i), value(i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := wb.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	db, err := badger.Open(deepOptions(dir).WithNumCompactors(0))
	if err != nil {
		t.Fatal(err)
	}
	write(db, 0)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	db, _, _ = openVerified(t, deepOptions(dir).WithNumLevelZeroTables(1))
	count := func(level int) (n int) {
		for _, table := range db.Tables(false) {
			if table.Level == level {
				n++
			}
		}
		return n
	}
	if done, err := Merge(db, func(MergeStep) bool { return false }); done || err != nil {
		t.Errorf("a merge that may do nothing: done %v, %v", done, err)
	}
	steps := 0
	done, err := Merge(db, func(MergeStep) bool {
		if steps++; steps == 1 {
			write(db, deepKeys)
			eventually(t, "Badger compacts level 0 during the merge", func() bool { return count(0) == 0 && count(1) > 0 })
		}
		return true
	})
	if !done || err != nil || steps == 0 {
		t.Errorf("done %v after %d steps, %v", done, steps, err)
	}
	for {
		done, err := Merge(db, func(MergeStep) bool { return true })
		if !done || err != nil {
			t.Fatalf("done %v, %v", done, err)
		}
		if count(2) == len(db.Tables(false)) {
			break
		}
	}
}

func TestNextMergeStep(t *testing.T) {
	table := func(level int, left, right string, size uint64) badger.TableInfo {
		return badger.TableInfo{Level: level, Left: append([]byte(left), make([]byte, 8)...), Right: append([]byte(right), make([]byte, 8)...), EstimatedSz: size}
	}
	below := []badger.TableInfo{table(2, "a", "f", 100), table(2, "g", "m", 100), table(2, "n", "z", 100), table(4, "a", "z", 10_000)}
	for _, c := range []struct {
		name   string
		tables []badger.TableInfo
		want   MergeStep
	}{
		{"level 0 with level 1", append([]badger.TableInfo{table(0, "a", "z", 1), table(0, "a", "z", 2), table(1, "a", "c", 7)}, below...), MergeStep{Bytes: 10}},
		{"a wide table", append([]badger.TableInfo{table(1, "a", "z", 7)}, below...), MergeStep{Level: 1, Bytes: 307}},
		{"the narrower of two", append([]badger.TableInfo{table(1, "a", "g", 7), table(1, "h", "i", 7)}, below...), MergeStep{Level: 1, Bytes: 107}},
		{"the bigger of two with nothing below", []badger.TableInfo{table(1, "a", "g", 7), table(1, "h", "i", 8)}, MergeStep{Level: 1, Bytes: 8}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := nextStep(c.tables, c.want.Level); got != c.want {
				t.Errorf("%+v, want %+v", got, c.want)
			}
		})
	}
}
