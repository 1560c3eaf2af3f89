package peer

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

const (
	// MinSecretBytes is the size of the shortest cluster secret.
	MinSecretBytes = 32
	nodeName       = "node.sett.invalid" // in the certificate of every node
)

// The certificates are valid for ever, because nodes whose clocks are wrong must reach each other too. A secret ends with
// its removal from the nodes' settings.
var (
	validFrom  = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	validUntil = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
)

// Trust returns the TLS settings of a node that has cluster secrets. Each secret determines a certificate authority, which
// is the same on every node. The node makes itself a key and a certificate of the first secret's authority, and accepts
// nodes with a certificate of any of them. Without secrets, Trust returns nil.
func Trust(secrets [][]byte) (*tls.Config, error) {
	if len(secrets) == 0 {
		return nil, nil
	}
	pool := x509.NewCertPool()
	var own tls.Certificate
	for i, s := range secrets {
		ca, key, err := authority(s)
		if err != nil {
			return nil, err
		}
		pool.AddCert(ca)
		if i == 0 {
			if own, err = certificate(ca, key); err != nil {
				return nil, err
			}
		}
	}
	return &tls.Config{
		Certificates: []tls.Certificate{own}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		ServerName: nodeName, MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
	}, nil
}

// GossipKeys returns the keys that encrypt gossip, one for each secret.
func GossipKeys(secrets [][]byte) ([][]byte, error) {
	var keys [][]byte
	for _, s := range secrets {
		k, err := derive(s, "sett gossip 1")
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// RecoveryToken returns the token with which somebody who has a cluster secret may do everything.
func RecoveryToken(secret []byte) (string, error) {
	b, err := derive(secret, "sett recovery token 1")
	return "sett_recovery_" + base64.RawURLEncoding.EncodeToString(b), err
}

func derive(secret []byte, use string) ([]byte, error) {
	if len(secret) < MinSecretBytes {
		return nil, fmt.Errorf("the cluster secret has %d bytes, want at least %d", len(secret), MinSecretBytes)
	}
	return hkdf.Key(sha256.New, secret, nil, use, ed25519.SeedSize)
}

// authority returns the certificate authority of a secret.
func authority(secret []byte) (*x509.Certificate, ed25519.PrivateKey, error) {
	seed, err := derive(secret, "sett authority 1")
	if err != nil {
		return nil, nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Sett cluster"}, NotBefore: validFrom, NotAfter: validUntil,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("make the cluster's certificate authority: %w", err)
	}
	ca, err := x509.ParseCertificate(der)
	return ca, key, err
}

// certificate makes a key and a certificate for this process.
func certificate(ca *x509.Certificate, authority ed25519.PrivateKey) (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		DNSNames: []string{nodeName}, NotBefore: validFrom, NotAfter: validUntil, // x509 chooses a random serial number
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, ca, public, authority)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make this node's certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, nil
}

// secure returns the connection over which the nodes talk: nc itself, or TLS on it. dialed is the address that this node
// has dialed, if any.
func (p *Port) secure(nc net.Conn, dialed string, kind Kind) net.Conn {
	switch {
	case p.cfg.TLS == nil:
		return nc
	case dialed != "":
		return tls.Client(nc, p.dialTLS(dialed, kind))
	}
	return tls.Server(nc, p.cfg.TLS)
}

// The reasons for which two nodes can't connect if their secrets differ.
var (
	ErrEncrypted   = errors.New("the other node encrypts, and this one has no cluster-secret; give all nodes the same")
	ErrPlain       = errors.New("the other node does not encrypt; give it this cluster's cluster-secret")
	ErrOtherSecret = errors.New("the other node has another cluster-secret")
)

// secretError returns the reason for a failed handshake if it lies in the nodes' secrets, else err.
func secretError(err error) error {
	var (
		header  tls.RecordHeaderError
		alert   tls.AlertError
		unknown *tls.CertificateVerificationError
		remote  *net.OpError
	)
	switch {
	case errors.As(err, &header):
		return ErrPlain
	case errors.As(err, &unknown), errors.As(err, &alert), errors.As(err, &remote) && remote.Op == "remote error":
		return ErrOtherSecret
	}
	return err
}
