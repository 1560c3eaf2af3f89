package initialize

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/authority"
	"github.com/settkv/sett/internal/base/signpost"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

const (
	defaultPort = "8080"
	// probeWithin bounds a question to an endpoint that this machine may not reach.
	probeWithin = 3 * time.Second
)

// Target is the node that sett init talks to.
type Target struct {
	// Endpoint is a result of ParseAddress.
	Endpoint string
	// Secrets must be empty unless Endpoint uses TLS. The node must prove one of them.
	Secrets [][]byte
	// Given has the user's own CA certificates and client certificate, and Trust is made of them.
	Given contexts.Profile
	Trust *tls.Config
	// Warn prints warnings, and Wait the reason of a wait.
	Warn func(...string)
	Wait func(string)
}

// ParseAddress returns the URL for a host, a HOST:PORT or a URL. The first two get the given scheme.
func ParseAddress(addr, scheme string) (string, error) {
	named, err := signpost.Parse(addr)
	if err != nil || named.Host == "" || strings.Contains(addr, ",") {
		return "", kv.Errorf(kv.CodeInvalidArgument, "bad address %q: want the host, host:port or URL of one node",
			signpost.WithoutLogin(addr))
	}
	port := defaultPort
	if len(named.Ports) == 1 {
		port = named.Ports[0]
	}
	if given, _, isURL := strings.Cut(addr, "://"); isURL {
		scheme = strings.ToLower(given)
	}
	return scheme + "://" + net.JoinHostPort(named.Host, port), nil
}

func (t *Target) scheme() string {
	scheme, _, _ := strings.Cut(t.Endpoint, "://")
	return scheme
}

func (t *Target) proves() bool { return len(t.Secrets) > 0 }

// access returns the settings of a client for the node at endpoint, and the error of that node's probe for liveness.
// With secrets, the client may do everything, and each of its connections demands the proof.
func (t *Target) access(ctx context.Context, endpoint string) (cfg client.Config, err error) {
	cfg = client.Config{Endpoints: []string{endpoint}, TLS: t.Trust}
	if !t.proves() {
		return cfg, probe(ctx, cfg)
	}
	if !strings.HasPrefix(endpoint, "https://") {
		return cfg, errors.New(endpoint + " can't prove the secret without TLS")
	}
	for _, secret := range t.Secrets {
		cfg.TLS, err = authority.Client([][]byte{secret})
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
	return signpost.Unreachable(err) != "" || errors.Is(err, context.DeadlineExceeded)
}

// withoutAdvice returns the message of a client's error without the advice at its end, which is for other commands.
func withoutAdvice(err error) string {
	e := kv.AsError(err)
	return strings.TrimRight(strings.TrimSuffix(e.Msg, e.HintText), ":; ")
}
