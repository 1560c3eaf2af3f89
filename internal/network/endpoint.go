package network

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
)

// Caller says what a client has for its endpoints. That decides the scheme of an endpoint that has none.
type Caller struct {
	// TLS is true if the client has a CA or a certificate.
	TLS bool
	// Login is true if it has a token or a password.
	Login bool
}

// URLs parses the endpoints of a client. An endpoint without a scheme means https if c has TLS, or if a token or a
// password would leave this machine. Otherwise it means http. If it has no port either, that is HTTPPort. The error
// shows no password.
func (c Caller) URLs(endpoints []string) ([]*url.URL, error) {
	list := make([]*url.URL, len(endpoints))
	for i, text := range endpoints {
		if list[i] = c.url(text); list[i] != nil {
			continue
		}
		if all := strings.Join(endpoints, ","); strings.Contains(all, "@") { // a comma may have split a password
			text = WithoutLogin(all)
		}
		return nil, fmt.Errorf("endpoint %q: %w", text, errAddress)
	}
	return list, nil
}

// url returns nil for a bad endpoint.
func (c Caller) url(text string) *url.URL {
	if ip, err := netip.ParseAddr(text); err == nil && ip.Is6() {
		text = "[" + url.PathEscape(text) + "]"
	}
	bare := !strings.Contains(text, "://")
	if bare {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	// A slash in a password moves the rest of it into the path.
	if err != nil || schemePorts[u.Scheme] == "" || u.RawQuery+u.Fragment != "" || strings.Contains(u.Path, "@") {
		return nil
	}
	at, err := split(u.Host, []string{HTTPPort})
	if err != nil || at.Host == "" {
		return nil
	}
	if bare {
		u.Host = net.JoinHostPort(at.Host, at.Ports[0])
	}
	if bare && (c.TLS || (c.Login || u.User != nil) && !IsLoopback(u.Host)) {
		u.Scheme = "https"
	}
	u.Path, u.RawPath = strings.TrimSuffix(u.Path, "/"), ""
	return u
}

// Via returns the words for a message that name the proxy of the environment for r, or "" if r takes none.
func Via(r *http.Request) string {
	proxy, _ := http.ProxyFromEnvironment(r) // the request itself fails with that error
	if proxy == nil {
		return ""
	}
	return fmt.Sprintf(" through the proxy %s (%s_PROXY, NO_PROXY)", proxy.Host, strings.ToUpper(r.URL.Scheme))
}

// urlWithLogin matches a word from its scheme to its last @.
var urlWithLogin = regexp.MustCompile(`https?://\S*@`)

// WithoutLogins applies WithoutLogin to each URL in a message.
func WithoutLogins(message string) string {
	return urlWithLogin.ReplaceAllStringFunc(message, WithoutLogin)
}
