package etcdflags

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

// SelfSigned describes a certificate that the node makes for itself.
type SelfSigned struct {
	Use   string   // "client" or "peer"
	Addrs []string // host:port
	Years int
}

// selfSigned returns the certificate that --auto-tls or --peer-auto-tls asks for, or nil. As in etcd, files rank above these flags.
func (v values) selfSigned(prefix string, sockets []Socket) (*SelfSigned, error) {
	if v[prefix+"auto-tls"] != "true" || v[prefix+"cert-file"] != "" {
		return nil, nil
	}
	text := cmp.Or(v["self-signed-cert-validity"], "1")
	years, err := input.Uint(text)
	if err != nil || years > 1000 {
		return nil, fmt.Errorf("bad value %q for --self-signed-cert-validity: want 1 to 1000 years", text)
	}
	cert := &SelfSigned{Use: strings.TrimSuffix(cmp.Or(prefix, "client"), "-"), Years: max(int(years), 1)}
	for _, s := range sockets {
		cert.Addrs = append(cert.Addrs, s.Addr)
	}
	return cert, nil
}

// Certified reports whether the flags give TLS to the server behind a key of Sockets.
func (p *Plan) Certified(setting string) bool {
	if setting == "raft-addr" {
		return p.PeerTLS != nil
	}
	return p.AutoTLS != nil || p.Settings["tls-cert"] != ""
}

// verifying has, for the prefixes of the flags for clients and for peers, the flags that need an authority.
var verifying = map[string][]string{
	"":      {"client-cert-auth", "client-crl-file", "client-cert-allowed-cn", "client-cert-allowed-hostname"},
	"peer-": {"peer-client-cert-auth", "peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"},
}

// checkTLS rejects certificate flags that contradict each other, or the sockets of flag. prefix is "" or "peer-".
func (v values) checkTLS(prefix, flag string, sockets []Socket) error {
	has := func(name string) bool { return v[name] != "" && v[name] != "false" }
	cert, key, ca, auto := prefix+"cert-file", prefix+"key-file", prefix+"trusted-ca-file", prefix+"auto-tls"
	if !slices.ContainsFunc(sockets, hasTLS) {
		all := append([]string{auto, cert, key, ca}, verifying[prefix]...)
		if i := slices.IndexFunc(all, has); i >= 0 {
			return fmt.Errorf("--%s would protect nothing, because --%s has no https URL: add one, or remove the flag", all[i], flag)
		}
		return nil
	}
	switch i := slices.IndexFunc(verifying[prefix], has); {
	case has(cert) != has(key), !has(cert) && !has(auto):
		return fmt.Errorf("--%s has an https URL, which needs --%s and --%s, or --%s", flag, cert, key, auto)
	case has(ca) && !has(cert):
		return fmt.Errorf("--%s needs --%s and --%s: --%s verifies nobody", ca, cert, key, auto)
	case !has(ca) && i >= 0:
		return fmt.Errorf("--%s needs --%s", verifying[prefix][i], ca)
	}
	return nil
}
