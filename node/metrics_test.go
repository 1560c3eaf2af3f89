package node

import "testing"

// TestPhaseSeconds: work that overlaps is measured once, from the first begin to the last end.
func TestPhaseSeconds(t *testing.T) {
	m := newMetrics()
	for _, begin := range []bool{true, false, true, true, false, false, true} {
		m.phase("append", begin)
	}
	families, err := m.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "sett_phase_seconds" {
			if n := f.GetMetric()[0].GetHistogram().GetSampleCount(); n != 2 {
				t.Errorf("%d durations of 2 finished pieces of work", n)
			}
			return
		}
	}
	t.Error("sett_phase_seconds is missing")
}
