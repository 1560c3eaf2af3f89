package network

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The ports in the defaults of gossip-addr and http-addr.
const (
	gossipPort = "7946"
	HTTPPort   = "8080"
)

var (
	schemePorts = map[string]string{"http": "80", "https": "443"}
	errAddress  = errors.New("want a host, host:port or URL of a node, for example http://10.0.0.1:8080")
)

// MachineAddrs returns the addresses of this machine's interfaces.
func MachineAddrs() (addrs []netip.Addr, err error) {
	list, err := net.InterfaceAddrs()
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			addrs = append(addrs, p.Addr())
		}
	}
	return addrs, err
}

// IsName reports whether host is a name that may lead to other machines.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != "" && !IsLoopback(host)
}

// PortOf returns the port of a host:port, or "".
func PortOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // a bad address has none
	return port
}

// Address names a node.
type Address struct {
	Host string
	// Ports has the given port, or else those to try, the most likely first.
	Ports []string
}

// ParseAddress reads HOST, HOST:PORT or an HTTP URL, whose path it ignores. For a bare host, the ports in likely come before
// the default ones.
func ParseAddress(text string, likely ...string) (Address, error) {
	if scheme, rest, isURL := strings.Cut(text, "://"); isURL {
		port, known := schemePorts[strings.ToLower(scheme)]
		if !known {
			return Address{}, errAddress
		}
		rest, _, _ = strings.Cut(rest, "/")
		return split(strings.Replace(rest, "%25", "%", 1), []string{port, HTTPPort})
	}
	return split(strings.TrimSuffix(text, "/"), slices.Compact(slices.Concat(likely, []string{gossipPort, HTTPPort})))
}

// split reads HOST:PORT, or a HOST, which gets ports.
func split(text string, ports []string) (Address, error) {
	if strings.ContainsAny(text, `/?#@$"'*=`) || strings.ContainsFunc(text, invisible) {
		return Address{}, errAddress
	}
	if host, port, err := net.SplitHostPort(text); err == nil {
		n, err := strconv.ParseUint(strings.TrimPrefix(port, "+"), 10, 16)
		if err != nil || n == 0 {
			return Address{}, errAddress
		}
		return Address{host, []string{strconv.FormatUint(n, 10)}}, nil
	}
	if ip, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return Address{ip.String(), ports}, nil
	}
	// A number is a port without its host, and a dash begins the flag that follows a missing value.
	if strings.ContainsAny(text, ":[]") || strings.Trim(text, "0123456789.") == "" || text[0] == '-' {
		return Address{}, errAddress
	}
	return Address{text, ports}, nil
}

func invisible(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }

// ErrSelf tells Try that a port is the caller's own. Another node of the same machine may have the next one.
var ErrSelf = errors.New("that is this node itself")

// Try calls attempt with HOST:PORT for each port, until a call succeeds. Otherwise it returns the first of the errors
// with the highest rank.
func (a Address) Try(attempt func(addr string) error) error {
	var best error
	for _, port := range a.Ports {
		err := attempt(net.JoinHostPort(a.Host, port))
		if err == nil {
			return nil
		}
		if best == nil || rank(err) > rank(best) {
			best = err
		}
	}
	return best
}

// rank is highest for the response of another program, which most likely explains a failure.
func rank(err error) int {
	switch {
	case Unreachable(err) != "":
		return 0
	case errors.Is(err, ErrSelf):
		return 1
	}
	return 2
}

// IsLoopback reports whether only this machine can reach an address. The port is optional.
func IsLoopback(addr string) bool {
	host := (&url.URL{Host: addr}).Hostname()
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

// WithoutLogin returns a rejected address, or a list of addresses, in a form for messages. It hides everything between
// the first scheme and the last @, because a password may contain any character.
func WithoutLogin(text string) string {
	end := strings.LastIndexByte(text, '@')
	if end < 0 {
		return text
	}
	scheme, _, isURL := strings.Cut(text[:end], "://")
	if !isURL || strings.ContainsAny(scheme, ":@") {
		return "xxxxx" + text[end:]
	}
	return scheme + "://xxxxx" + text[end:]
}
