package etcdsource

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
)

func TestExpiredCertificateIsNamedBesideAStoppedMember(t *testing.T) {
	running, stopped := httptest.NewUnstartedServer(http.NotFoundHandler()), httptest.NewTLSServer(nil)
	running.EnableHTTP2 = true
	running.StartTLS()
	defer running.Close()
	stopped.Close()
	for _, sinceEnd := range []time.Duration{time.Hour, -time.Hour} { // before its end it is only distrusted
		now := func() time.Time { return running.Certificate().NotAfter.Add(sinceEnd) }
		client, err := etcd.NewClient(etcd.Config{
			Endpoints: []string{running.URL, stopped.URL}, TLS: &tls.Config{Time: now}, Timeout: time.Minute,
		})
		check.Must(t, err)
		_, err = (&Source{client: client}).Head(t.Context())
		client.Close()
		if err == nil || certs.Expired(err) != (sinceEnd > 0) {
			t.Errorf("%v after the certificate's end: %v", sinceEnd, err)
		}
	}
}
