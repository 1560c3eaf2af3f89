package awsconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// Provider caches credentials and refreshes them after four fifths of their lifetime. It implements
// [credentials.Provider], and is safe for concurrent use.
type Provider struct {
	getenv func(string) string
	client *http.Client
	now    func() time.Time

	mu        sync.Mutex
	value     credentials.Value
	source    string
	refreshAt time.Time
}

// Provider returns a provider that reaches STS through transport. It returns an error if it is clear without a request
// that there are no credentials.
func (c *Config) Provider(transport http.RoundTripper) (*Provider, error) {
	s, err := c.source()
	if err != nil {
		return nil, err
	}
	return &Provider{getenv: c.getenv, client: &http.Client{Transport: transport}, now: time.Now, source: s.name}, nil
}

// Source names the origin of the current credentials, for messages.
func (p *Provider) Source() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.source
}

// IsExpired reports whether the credentials are due for a refresh.
func (p *Provider) IsExpired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.now().Before(p.refreshAt)
}

// Retrieve is RetrieveWithCredContext without a context.
func (p *Provider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext reads the configuration again and fetches new credentials. If that fails, it returns the
// previous ones until they expire.
func (p *Provider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil {
		ctx = cmp.Or(cc.Context, ctx)
	}
	v, name, err := p.fetch(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch now := p.now(); {
	case err == nil && v.Expiration.IsZero():
		p.value, p.source, p.refreshAt = v, name, now.Add(rereadAfter)
	case err == nil:
		p.value, p.source, p.refreshAt = v, name, now.Add(v.Expiration.Sub(now)/5*4)
	case now.Before(p.value.Expiration):
		p.refreshAt = now.Add(min(retryAfter, p.value.Expiration.Sub(now)))
	default:
		return credentials.Value{}, err
	}
	return p.value, nil
}

func (p *Provider) fetch(ctx context.Context) (v credentials.Value, name string, err error) {
	s, err := Load(p.getenv).source()
	if err != nil {
		return v, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	if v, err = s.fetch(&credentials.CredContext{Client: p.client, Context: ctx}); err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the response contains no key")
	}
	if err != nil && !errors.As(err, new(notFoundError)) {
		err = fmt.Errorf("get credentials from %s: %w", s.name, err)
	}
	v.SignerType = credentials.SignatureV4
	return v, s.name, err
}
