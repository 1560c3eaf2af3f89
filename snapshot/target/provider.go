package target

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// rereadAfter is how long a key without an expiry is used. Another program may rotate the key in a profile.
	rereadAfter = time.Minute
	// retryAfter is the pause after a failed refresh of credentials that are still valid.
	retryAfter   = 10 * time.Second
	fetchTimeout = time.Minute
)

// provider caches credentials and refreshes them after four fifths of their lifetime. It implements
// [credentials.Provider], and is safe for concurrent use.
type provider struct {
	getenv    func(string) string
	transport *http.Transport
	now       func() time.Time
	source    string // of the credentials when the target was opened, for messages

	mu        sync.Mutex
	value     credentials.Value
	refreshAt time.Time
}

// newProvider returns an error if it is clear without a request that there are no credentials.
func newProvider(s *settings) (*provider, error) {
	from, err := s.source()
	if err != nil {
		return nil, err
	}
	return &provider{getenv: s.getenv, transport: s.transport, now: time.Now, source: from.name}, nil
}

// IsExpired reports whether the credentials are due for a refresh.
func (p *provider) IsExpired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.now().Before(p.refreshAt)
}

// Retrieve is RetrieveWithCredContext without a context.
func (p *provider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext reads the configuration again and fetches new credentials. If that fails, it returns the
// previous ones until they expire.
func (p *provider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil {
		ctx = cmp.Or(cc.Context, ctx)
	}
	v, err := p.fetch(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch now := p.now(); {
	case err == nil && v.Expiration.IsZero():
		p.value, p.refreshAt = v, now.Add(rereadAfter)
	case err == nil:
		p.value, p.refreshAt = v, now.Add(v.Expiration.Sub(now)/5*4)
	case now.Before(p.value.Expiration):
		p.refreshAt = now.Add(min(retryAfter, p.value.Expiration.Sub(now)))
	default:
		return credentials.Value{}, err
	}
	return p.value, nil
}

func (p *provider) fetch(ctx context.Context) (v credentials.Value, err error) {
	s, err := loadSettings(p.getenv, p.transport)
	if err != nil {
		return v, err
	}
	from, err := s.source()
	if err != nil {
		return v, err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	key, err := from.Retrieve(ctx)
	if err != nil && from.name == instanceRole {
		// Nothing says whether this machine has an instance role, so a failure means that there are no credentials.
		err = s.notFound(err)
	}
	return credentials.Value{
		AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken,
		Expiration: key.Expires, SignerType: credentials.SignatureV4,
	}, err
}
