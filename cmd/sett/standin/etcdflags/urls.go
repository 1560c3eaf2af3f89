package etcdflags

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv/input"
)

// Socket is an address of one or more URLs.
type Socket struct {
	// Addr is host:port, or the path of a Unix socket. That path may look like host:port too.
	Addr string
	Unix bool
	// Plain and TLS say how callers may connect. Only a socket for other nodes can have both.
	Plain, TLS bool
	// HTTPOnly is true for a socket of --listen-client-http-urls, which serves no gRPC.
	HTTPOnly bool
}

// url returns the URL of s, with TLS if s has that.
func (s Socket) url() string {
	scheme := "http"
	if s.Unix {
		scheme = "unix"
	}
	if s.TLS {
		scheme += "s"
	}
	return scheme + "://" + s.Addr
}

// anyPort reports whether the system chooses the port of s.
func (s Socket) anyPort() bool { return !s.Unix && strings.HasSuffix(s.Addr, ":0") }

// sameAddr reports whether s and o are one socket.
func (s Socket) sameAddr(o Socket) bool { return o.Addr == s.Addr && o.Unix == s.Unix && !s.anyPort() }

// setting returns the host:port that stands for s in Sett's settings.
func (s Socket) setting() string {
	if s.Unix {
		return "127.0.0.1:0"
	}
	return s.Addr
}

func parseSocket(item string) (s Socket, ok bool) {
	scheme, rest, _ := strings.Cut(item, ":")
	s.TLS = scheme == "https" || scheme == "unixs"
	s.Plain = !s.TLS
	if s.Unix = scheme == "unix" || scheme == "unixs"; s.Unix {
		s.Addr = strings.TrimPrefix(rest, "//")
		return s, s.Addr != ""
	}
	u, err := url.Parse(item)
	if err != nil || scheme != "http" && scheme != "https" || u.Port() == "" || strings.TrimSuffix(item, "/") != scheme+"://"+u.Host {
		return s, false
	}
	s.Addr = u.Host
	return s, true
}

// parseSockets returns the sockets of a list of URLs: those of TCP first, and among equals those with TLS.
func parseSockets(flag, text string) (list []Socket, err error) {
	for _, item := range input.List(text) {
		s, ok := parseSocket(item)
		if !ok {
			return nil, fmt.Errorf("bad value %q for --%s: "+
				"want http://HOST:PORT, https://HOST:PORT, unix://PATH or unixs://PATH",
				network.WithoutLogin(item), flag)
		}
		if i := slices.IndexFunc(list, s.sameAddr); i >= 0 {
			list[i].Plain, list[i].TLS = list[i].Plain || s.Plain, list[i].TLS || s.TLS
		} else {
			list = append(list, s)
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("bad value %q for --%s: want at least one URL", text, flag)
	}
	rank := map[[2]bool]int{{false, true}: 0, {false, false}: 1, {true, true}: 2, {true, false}: 3}
	slices.SortStableFunc(list, func(a, b Socket) int { return cmp.Compare(rank[[2]bool{a.Unix, a.TLS}], rank[[2]bool{b.Unix, b.TLS}]) })
	return list, nil
}

func hasTLS(s Socket) bool  { return s.TLS }
func isPlain(s Socket) bool { return s.Plain }

// parseURLs parses peer URLs. A Unix socket must have a name of the form host:port, by which the other nodes know the member.
func parseURLs(flag, text string) ([]Socket, error) {
	sockets, err := parseSockets(flag, text)
	for _, s := range sockets {
		if _, _, err := net.SplitHostPort(s.Addr); err != nil || strings.Contains(s.Addr, "/") {
			return nil, fmt.Errorf("bad value %q for --%s: "+
				"the Unix socket of a peer URL needs a name such as unix://localhost:2380", network.WithoutLogin(s.url()), flag)
		}
	}
	return sockets, err
}

// dialable replaces the wildcard hosts in a list of URLs by localhost, which is where they lead a client.
var dialable = strings.NewReplacer("//0.0.0.0:", "//localhost:", "//[::]:", "//localhost:", "//:", "//localhost:").Replace
