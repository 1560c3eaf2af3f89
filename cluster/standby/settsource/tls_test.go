package settsource_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestSetupSaysWhetherTheSourceNeedsACertificate(t *testing.T) {
	t.Parallel()
	a := start(t)
	for auth, want := range map[tls.ClientAuthType]bool{tls.NoClientCert: false, tls.RequireAnyClientCert: true} {
		front := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(must(url.Parse(a.url))(t)))
		front.TLS = &tls.Config{ClientAuth: auth}
		front.StartTLS()
		t.Cleanup(front.Close)
		src := way(front.URL)
		wantErr(t, "an unknown CA", errOf(a.source(src).Head(t.Context())), kv.ErrNotReady)
		key := must(x509.MarshalPKCS8PrivateKey(front.TLS.Certificates[0].PrivateKey))(t)
		src.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}))
		src.Cert, src.Key = src.CA, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
		if got := must(a.source(src).Setup(t.Context()))(t).NeedsCertificate; got != want {
			t.Errorf("%v: NeedsCertificate is %t", auth, got)
		}
	}
}
