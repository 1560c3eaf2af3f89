package node

import (
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/check"
)

func TestCertificateFollowsNamesAndClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secrets, clock := [][]byte{make([]byte, 32)}, time.Now()
		now := func() time.Time { return clock }
		c, err := openClientTLS(&config.Config{
			Secure: true, ID: "n1", TLSNames: []string{"*.example"}, HTTPAddr: ":8080", HTTPAdvertise: "web:8080",
			EtcdAdvertise: "[2001:db8::1]:2379", Join: []string{"host1", "https://host2:8080"},
		}, secrets, now, slog.New(slog.DiscardHandler))
		check.Must(t, err)
		expect := func(accepted bool, names string) {
			t.Helper()
			for name := range strings.FieldsSeq(names) {
				trust, err := certs.ClientConfig(secrets)
				check.Must(t, err)
				trust.ServerName, trust.Time = name, now
				if err := shakeHands(t, trust, c.server()); (err == nil) != accepted {
					t.Errorf("%s at %v: %v", name, clock, err)
				}
			}
		}
		host, err := os.Hostname()
		check.Must(t, err)
		expect(true, host+" localhost 127.0.0.1 ::1 n1 lb.example web 2001:db8::1 host1 host2 "+certs.ProofName)
		expect(false, "stranger 192.0.2.7")
		for _, years := range []int{1, 20, -15} {
			clock = clock.AddDate(years, 0, 0)
			expect(true, "web "+certs.ProofName)
		}

		c.derived.machine = func() []string { return []string{"192.0.2.7"} }
		go c.follow(t.Context())
		wait.For(t.Context(), reloadInterval+time.Second)
		expect(true, "192.0.2.7 web")
	})
}

// shakeHands returns the client's error of a TLS handshake in memory.
func shakeHands(t *testing.T, client, server *tls.Config) error {
	near, far := net.Pipe()
	defer near.Close()
	check.Must(t, near.SetDeadline(time.Now().Add(time.Second))) // after a rejection, both sides write
	go func() { _ = tls.Server(far, server).HandshakeContext(t.Context()) }()
	return tls.Client(near, client).HandshakeContext(t.Context())
}
