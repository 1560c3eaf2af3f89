package etcdapi_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/node"
)

func withOptions(opts etcdapi.Options) func(*config.Config, *node.Options) {
	return func(_ *config.Config, o *node.Options) { o.Etcd = opts }
}

// bareClient speaks HTTP/2 itself, because gRPC's client in Go pings every 10 s at most.
type bareClient struct{ net.Conn }

// The types of HTTP/2's frames.
const settingsFrame, pingFrame = 4, 6

func dialBare(t *testing.T, opts etcdapi.Options) bareClient {
	t.Helper()
	c, err := net.Dial("tcp", startNode(t, withOptions(opts)).EtcdAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	wantError(t, c.SetDeadline(time.Now().Add(15*time.Second)), nil) // before the default of PingTimeout
	wantError(t, errorOf(io.WriteString(c, listener.Preface+"\x00\x00\x00\x04\x00\x00\x00\x00\x00")), nil)
	return bareClient{c}
}

// next returns the payload of the next frame of a type.
func (c bareClient) next(kind byte) (string, error) {
	for {
		var header [9]byte
		if _, err := io.ReadFull(c, header[:]); err != nil {
			return "", err
		}
		payload := make([]byte, binary.BigEndian.Uint32(header[:])>>8)
		if _, err := io.ReadFull(c, payload); err != nil || header[3] == kind {
			return string(payload), err
		}
	}
}

func TestClientsPingAsOftenAsAllowed(t *testing.T) {
	t.Parallel()
	for least, allowed := range map[time.Duration]bool{0: false, time.Nanosecond: true} {
		c := dialBare(t, etcdapi.Options{MinPingInterval: least})
		var err error
		for i := 0; i < 10 && err == nil; i++ {
			_, _ = io.WriteString(c, "\x00\x00\x08\x06\x00\x00\x00\x00\x00"+"12345678") // the read fails too
			_, err = c.next(pingFrame)
		}
		if allowed != (err == nil) {
			t.Errorf("ten pings with the least interval %v: %v", least, err)
		}
	}
}

func TestServerLimitsStreamsAndDropsASilentClient(t *testing.T) {
	t.Parallel()
	c := dialBare(t, etcdapi.Options{MaxStreams: 3, PingInterval: time.Second, PingTimeout: 200 * time.Millisecond})
	if settings, err := c.next(settingsFrame); !strings.Contains(settings, "\x00\x03\x00\x00\x00\x03") {
		t.Errorf("the settings are %q, %v", settings, err)
	}
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a client that acknowledges no ping keeps its connection")
	}
}

func TestOptionsOfLearnersLeasesAndPaths(t *testing.T) {
	t.Parallel()
	n, c := start(t, withOptions(etcdapi.Options{
		MaxLearners: new(uint32(1)), MinLeaseTTL: 8 * time.Second, NoGateway: true, OpenMetrics: true,
	}))
	ctx, w := withinAMinute(t), newWeb(t, n)
	wantError(t, errorOf(c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:1"})), nil)
	wantError(t, errorOf(c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:2"})), rpctypes.ErrTooManyLearners)
	if lease, err := c.Grant(ctx, 3); err != nil || lease.TTL != 8 {
		t.Errorf("granted %v, %v", lease, err)
	}
	w.want("POST /v3/kv/range", `{"key":"YQ=="}`, 404, "--enable-grpc-gateway")
	requireTokens(t, n)
	w.want("GET /v1/kv/a", "", 401, "")
	for _, bound := range []string{"0.0001", "0.001", "8.192", "13.1072"} { // Sett's and etcd's
		w.want("GET /metrics", "", 200, `etcd_disk_wal_fsync_duration_seconds_bucket{le="`+bound+`"}`)
	}
}
