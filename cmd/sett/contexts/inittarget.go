package contexts

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

// probeWithin bounds a question to an endpoint that this machine may not reach.
const probeWithin = 3 * time.Second

// InitTarget is the node that sett init talks to.
type InitTarget struct {
	// Endpoint is a result of ParseAddress.
	Endpoint string
	// Secrets must be empty unless Endpoint uses TLS. The node must prove one of them.
	Secrets [][]byte
	// Given has the user's own CA certificates and client certificate, and Trust is made of them.
	Given Profile
	Trust *tls.Config
	// Owner is the USER@HOST in the name of a new token.
	Owner string
	// Revokes is true if the earlier tokens will be revoked, so that the context needs a new one.
	Revokes bool
	// Warn prints a warning, and Wait the reason of a wait.
	Warn func(string)
	Wait func(string)
}

// ParseAddress returns the URL for the address of one node, as a client reads it. A URL without a port gets that of
// http-addr too, because only a node itself can prove a secret.
func ParseAddress(addr string, secure bool) (string, error) {
	urls, err := network.Caller{TLS: secure}.URLs([]string{addr})
	if err != nil || strings.ContainsAny(addr, ",@") {
		return "", invalid("bad address %q: want the host, host:port or URL of one node", network.WithoutLogin(addr))
	}
	u := urls[0]
	return u.Scheme + "://" + net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), network.HTTPPort)), nil
}

func (t *InitTarget) scheme() string {
	scheme, _, _ := strings.Cut(t.Endpoint, "://")
	return scheme
}

func (t *InitTarget) proves() bool { return len(t.Secrets) > 0 }

// access returns the settings of a client for the node at endpoint, and the error of that node's probe for liveness.
// With secrets, the client may do everything, and each of its connections demands the proof.
func (t *InitTarget) access(ctx context.Context, endpoint string) (cfg client.Config, err error) {
	cfg = client.Config{Endpoints: []string{endpoint}, TLS: t.Trust}
	if !t.proves() {
		return cfg, probe(ctx, cfg)
	}
	if !strings.HasPrefix(endpoint, "https://") {
		return cfg, errors.New(endpoint + " can't prove the secret without TLS")
	}
	for _, secret := range t.Secrets {
		cfg.TLS, err = certs.ClientConfig([][]byte{secret})
		if err != nil {
			return cfg, err
		}
		cfg.TLS.Certificates = t.Trust.Certificates
		cfg.Token, err = peer.RecoveryToken(secret)
		if err != nil {
			return cfg, err
		}
		err = probe(ctx, cfg)
		if !isUntrusted(err) {
			break
		}
	}
	return cfg, err
}

// probe asks a node whether it is alive, without a token.
func probe(ctx context.Context, cfg client.Config) error {
	cfg.Token, cfg.Timeout = "", probeWithin
	return with(cfg, func(cl *client.Client) error { return cl.Live(ctx) })
}

// with calls fn with a new client.
func with(cfg client.Config, fn func(*client.Client) error) error {
	cl, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer cl.Close()
	return fn(cl)
}

func hasCode(err error, code kv.Code) bool { return err != nil && kv.AsError(err).Code == code }

func isUntrusted(err error) bool { return errors.As(err, new(*tls.CertificateVerificationError)) }

// isUnreachable reports whether nothing has responded.
func isUnreachable(err error) bool {
	return network.Unreachable(err) != "" || errors.Is(err, context.DeadlineExceeded)
}

// withoutAdvice returns the message of a client's error without the advice at its end, which is for other commands.
func withoutAdvice(err error) string {
	e := kv.AsError(err)
	return strings.TrimRight(strings.TrimSuffix(e.Msg, e.HintText), ":; ")
}
