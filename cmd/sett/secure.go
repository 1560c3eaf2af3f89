package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv"
)

func (a *app) secretAuthorityCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "authority FILE",
		Short: "Print the CA certificate that clients of a secure cluster must trust",
		Long: `Print the CA certificate for clients, which is derived from the cluster secret in
FILE, in PEM. It is public, and always the same. Several secrets give one certificate each.

  sett secret authority cluster.secret > ca.pem`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			secrets, err := (&config.Config{ClusterSecretFile: args[0]}).Secrets()
			if err != nil {
				return err
			}
			text, err := certs.DerivedCA(secrets)
			if err != nil {
				return err
			}
			return a.write(text)
		},
	}
}

// trustSecret makes c use the first of its endpoints that proves by TLS that it has the secret. If no endpoint offers
// such a proof, c stays as it is.
func (c *connection) trustSecret(secret []byte) (foreign error) {
	trust, err := certs.ClientConfig([][]byte{secret})
	if err := cmp.Or(err, c.parseTimeout()); err != nil {
		return err
	}
	trust.Certificates = c.trust.Certificates
	for _, endpoint := range c.endpoints {
		endpoint = withTLS(endpoint)
		cl, err := client.New(client.Config{Endpoints: []string{endpoint}, TLS: trust, Timeout: c.limit / 2})
		if err != nil {
			continue // dial reports it
		}
		err = cl.Live(c.cmd.Context())
		cl.Close()
		if err == nil {
			c.endpoints, c.trust = []string{endpoint}, trust
			return nil
		}
		bad, ok := errors.AsType[*tls.CertificateVerificationError](err)
		if ok && bad.UnverifiedCertificates[0].VerifyHostname(certs.ProofName) == nil {
			foreign = fmt.Errorf("the node at %s does not have the secret in the first line of the file; "+
				"use the file that it was started with", endpoint)
		}
	}
	return foreign
}

// withTLS returns an endpoint with the scheme https.
func withTLS(endpoint string) string {
	if _, rest, ok := strings.Cut(endpoint, "://"); ok {
		endpoint = rest
	}
	return "https://" + endpoint
}

// ownNodeByTLS returns a client that reaches the node of this machine by TLS, if that node rejects the plain text of
// cl. Otherwise it returns nil. A health check knows neither the flags of a secure node nor its secret. So the client
// verifies only the dates and sends no token: it trusts the port no more than cl does.
func (c *connection) ownNodeByTLS(ctx context.Context, cl *client.Client) *client.Client {
	endpoint := cl.Endpoints()[0]
	if endpoint == withTLS(endpoint) || !errors.Is(cl.Live(ctx), kv.ErrInvalidArgument) {
		return nil
	}
	trust := c.trust.Clone()
	trust.InsecureSkipVerify, trust.VerifyConnection = true, checkDates
	cfg := client.Config{Endpoints: []string{withTLS(endpoint)}, TLS: trust, Timeout: c.limit}
	cl, _ = client.New(cfg) // the endpoint was valid for cl
	return cl
}

// checkDates rejects a certificate that no client would accept at this time, whichever authority it trusts.
func checkDates(s tls.ConnectionState) error {
	for _, c := range s.PeerCertificates[:min(2, len(s.PeerCertificates))] { // the node's, and its issuer
		roots := x509.NewCertPool()
		roots.AddCert(c)
		if _, err := c.Verify(x509.VerifyOptions{Roots: roots}); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
	}
	return nil
}
