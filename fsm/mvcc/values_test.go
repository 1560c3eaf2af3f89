package mvcc_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/test/testfsm"
)

// TestReadersShareBigValues: many clients read one big value at once. It is in memory once.
func TestReadersShareBigValues(t *testing.T) {
	m := testfsm.New(t)
	want := strings.Repeat("value", 1<<20)
	m.Write(put("big", want))
	first := make([]*byte, 20)
	var wg sync.WaitGroup
	for i := range first {
		wg.Go(func() {
			it, _, err := m.Get("big", 0, nil)
			if err != nil || string(it.Value) != want {
				t.Errorf("%d bytes, %v", len(it.Value), err)
				return
			}
			first[i] = &it.Value[0]
		})
	}
	wg.Wait()
	for _, p := range first {
		if p != first[0] {
			t.Fatal("the value is in memory more than once")
		}
	}
	m.Write(put("big", want[1:]))
	if it, _, err := m.Get("big", 0, nil); err != nil || string(it.Value) != want[1:] {
		t.Errorf("the new value has %d bytes, %v", len(it.Value), err)
	}
}
