package settsource

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/settkv/sett/internal/base/pair"
)

var _ pair.SiblingSource = (*Source)(nil)

// Siblings implements pair.SiblingSource. A node of version 0.2.0 names none.
func (s *Source) Siblings(ctx context.Context, self pair.Sibling) (named []pair.Sibling, err error) {
	res, err := s.link.send(ctx, request{
		method: http.MethodGet, path: pair.DataPath, query: url.Values{"part": {string(pair.PartHead)}},
		sibling: self.Header(), patience: s.link.silence, pause: s.link.silence,
	})
	if err != nil {
		return nil, err
	}
	defer res.Close()
	_, _ = io.CopyN(io.Discard, res, maxFormBytes) // this only keeps the connection
	for text := range strings.SplitSeq(res.siblings, ",") {
		if s, ok := pair.ParseSibling(text); ok {
			named = append(named, s)
		}
	}
	return named, nil
}

// TakesWrites implements pair.SiblingSource. A sibling may have an authority that this cluster does not know. It is
// then asked without verification, and without the client certificate. A false response can't change any data or role.
func (s *Source) TakesWrites(ctx context.Context, p pair.Probe) bool {
	if s.link.transport.TLSClientConfig != nil { // it may have a client certificate
		writes, err := probeActive(ctx, s.link.transport, s.link.endpoints[0], p)
		if _, unknown := errors.AsType[*tls.CertificateVerificationError](err); !unknown {
			return writes
		}
	}
	anonymous := s.link.transport.Clone()
	defer anonymous.CloseIdleConnections()
	anonymous.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	writes, _ := probeActive(ctx, anonymous, s.link.endpoints[0], p)
	return writes
}

func probeActive(ctx context.Context, via *http.Transport, endpoint string, p pair.Probe) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, endpoint+"/readyz?active", nil)
	if err != nil {
		return false, err
	}
	req.Header.Set(pair.ExpectHeader, p.Header())
	res, err := via.RoundTrip(req)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK && res.Header.Get(pair.ExpectHeader) == p.ID, nil
}
