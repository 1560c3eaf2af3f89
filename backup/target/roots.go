package target

import (
	"crypto/x509"
	"fmt"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// roots returns the system's root certificates, or Mozilla's if there are none, as in Sett's container image.
func roots(system *x509.CertPool) (*x509.CertPool, error) {
	if system != nil && !system.Equal(x509.NewCertPool()) {
		return system, nil
	}
	pool := x509.NewCertPool()
	for root := range bundle.Roots() {
		cert, err := x509.ParseCertificate(root.Certificate)
		if err != nil {
			return nil, fmt.Errorf("parse the bundled root certificates: %w", err)
		}
		pool.AddCertWithConstraint(cert, root.Constraint) // most have none
	}
	return pool, nil
}
