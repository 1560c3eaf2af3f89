package input

import (
	"crypto/x509"
	"fmt"
	"slices"
)

// CheckNames returns an error unless leaf has one of commonNames, and is valid for one of hosts. An empty list allows all.
func CheckNames(leaf *x509.Certificate, commonNames, hosts []string) error {
	if len(commonNames) > 0 && !slices.Contains(commonNames, leaf.Subject.CommonName) {
		return fmt.Errorf("the certificate's common name %q is not one of %q", leaf.Subject.CommonName, commonNames)
	}
	if len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h string) bool { return leaf.VerifyHostname(h) == nil }) {
		return fmt.Errorf("the certificate is valid for none of %q", hosts)
	}
	return nil
}
