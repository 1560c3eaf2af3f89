package etcdflags

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestFlagsThatClientsCanSee(t *testing.T) {
	file := "--config-file=" + writeFile(t, "grpc-keepalive-min-time: 1000000000\nenable-grpc-gateway: false\n")
	for line, change := range map[string]func(*Options){
		"--name=a":                        func(*Options) {},
		"--grpc-keepalive-min-time=500ms": func(o *Options) { o.MinPingInterval = time.Second / 2 },
		"--grpc-keepalive-interval=1m":    func(o *Options) { o.PingInterval = time.Minute },
		"--grpc-keepalive-timeout=0":      func(o *Options) { o.PingInterval, o.PingTimeout = 0, 0 },
		"--max-concurrent-streams=7":      func(o *Options) { o.MaxStreams = 7 },
		"--experimental-max-learners=0":   func(o *Options) { o.MaxLearners = new(uint32) },
		"--election-timeout=5000":         func(o *Options) { o.MinLeaseTTL = 8 * time.Second },
		file:                              func(o *Options) { o.MinPingInterval, o.NoGateway = time.Second, true },
	} {
		want := Options{
			MinPingInterval: 5 * time.Second, PingInterval: 2 * time.Hour, PingTimeout: 20 * time.Second, OpenMetrics: true,
		}
		change(&want)
		if got := translate(t, line).Options; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", line, got, want)
		}
	}
	for _, name := range []string{"--grpc-keepalive-min-time", "--max-concurrent-streams", "--max-learners"} {
		if _, err := Translate([]string{name, "much"}, nil); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s much: %v", name, err)
		}
	}
}
