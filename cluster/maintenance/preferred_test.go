package maintenance

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

const (
	simulatedPeriod = 10 * time.Second
	simulatedFitFor = 30 * time.Second
)

// simulate lets the leader a observe a, b and c up to the time end. change alters each healthy observation. It returns
// the times of the transfers by their targets. The leader gets its leadership back at once.
func simulate(ids []string, end time.Duration, change func(time.Duration, *observation)) map[string][]time.Duration {
	p, transfers := newPreference(ids, simulatedFitFor), map[string][]time.Duration{}
	for at := time.Duration(0); at <= end; at += simulatedPeriod {
		o := observation{at: time.Unix(0, 0).Add(at), equals: []string{"s-b", "s-c"}}
		for _, id := range []string{"a", "b", "c"} {
			s := cluster.ServerStatus{ServerID: "s-" + id, Name: id, Voter: true, Answered: true}
			s.LogWrites, s.LogWriteTime = uint64(at/time.Second), at/1000 // each takes 1 ms
			o.servers = append(o.servers, s)
		}
		change(at, &o)
		if next := p.successor(o); next != nil {
			transfers[next.Name] = append(transfers[next.Name], at)
			p.beginTerm()
		}
	}
	return transfers
}

func TestLeadershipReturnsOnceThePreferredNodeHasBeenFit(t *testing.T) {
	t.Parallel()
	const healed, after = time.Minute, time.Minute + simulatedFitFor
	slow := func(servers []cluster.ServerStatus) {
		for i := range servers {
			servers[i].LogWriteTime *= 100
		}
	}
	for name, c := range map[string]struct {
		fault func(*observation)
		want  time.Duration
	}{
		"no fault":       {func(*observation) {}, simulatedFitFor},
		"not ready":      {func(o *observation) { o.equals = []string{"s-c"} }, after},
		"silent":         {func(o *observation) { o.servers[1].Answered = false }, after},
		"full disk":      {func(o *observation) { o.servers[1].DiskFull = true }, after},
		"slow disk":      {func(o *observation) { slow(o.servers[1:2]) }, after},
		"all disks slow": {func(o *observation) { slow(o.servers) }, simulatedFitFor},
		"crash loop":     {func(o *observation) { o.servers[1].Run = uint64(o.at.Unix() / 10) }, after},
		"restore":        {func(o *observation) { o.busy = true }, healed},
		"install":        {func(o *observation) { o.servers[2].Install = new(kv.Install) }, healed},
	} {
		got := simulate([]string{"gone", "b"}, after, func(at time.Duration, o *observation) {
			if at >= 10*time.Second && at < healed {
				c.fault(o)
			}
		})
		if len(got) != 1 || !slices.Equal(got["b"], []time.Duration{c.want}) {
			t.Errorf("%s: the transfers are %v, want one to b at %v", name, got, c.want)
		}
	}
}

// The preferred nodes look healthy, but each transfer fails, or they fail as soon as they lead.
func TestLeadershipDoesNotFlap(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	transfers := simulate([]string{"b", "c"}, 3*day, func(time.Duration, *observation) {})
	for _, id := range []string{"b", "c"} {
		times := transfers[id]
		if len(times) < 2 || times[1]-times[0] != 2*time.Minute || times[len(times)-1] < 2*day {
			t.Fatalf("%s gets no second attempt after 2 min, or none on the third day: %v", id, times[:min(len(times), 20)])
		}
		for i := 6; i < len(times); i++ {
			if times[i]-times[i-6] < day {
				t.Fatalf("seven transfers to %s within a day: %v", id, times[i-6:i+1])
			}
		}
	}
}
