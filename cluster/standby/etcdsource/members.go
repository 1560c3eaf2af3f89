package etcdsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// member is a member of etcd, as role.Fence.Members stores it.
type member struct {
	ID   uint64 `json:"id"`
	Name string `json:"name"`
	// URLs are its own client URLs at which it has responded.
	URLs []string `json:"urls"`
	// Addresses has each IP:PORT of those and of its peer URLs that has accepted a connection. After SIGTERM, etcd
	// closes its client port first, may renew leases on open connections for seconds, and closes its peer port last.
	Addresses []string `json:"addresses"`
	// Machine is the name of the host that has reached it, if it has done so only on loopback.
	Machine string `json:"machine,omitzero"`
}

// each calls do for all items at once, and returns the error of the first one that has any.
func each[T any](items []T, do func(int, T) error) error { return cmp.Or(wait.Each(items, do)...) }

// listMembers returns the members and the revision. Both are linearizable.
func (s *Source) listMembers(ctx context.Context) (listed []*pb.Member, rev kv.Revision, err error) {
	err = s.client.Do(ctx, func(conn *etcd.Conn) (err error) {
		rev, err = etcd.Newest(ctx, conn)
		if err != nil {
			return err
		}
		res, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
		listed = res.GetMembers()
		return err
	})
	return listed, rev, err
}

// Members implements [role.Source].
func (s *Source) Members(ctx context.Context, known []string) ([]string, error) {
	listed, _, err := s.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	found := make([][]string, len(listed))
	err = each(listed, func(i int, l *pb.Member) error {
		found[i] = slices.DeleteFunc(ownURLs(l, listed), func(u string) bool {
			if slices.ContainsFunc(s.client.Conns(), func(c *etcd.Conn) bool { return c.Address == hostOf(u) }) {
				return !slices.Contains(known, u)
			}
			_, err := s.identify(ctx, u, l.ID)
			return err != nil
		})
		return ctx.Err()
	})
	return slices.Concat(found...), err
}

// ownURLs returns the client URLs that l shares with no other member.
func ownURLs(l *pb.Member, all []*pb.Member) []string {
	return slices.DeleteFunc(slices.Clone(l.ClientURLs), func(u string) bool {
		return slices.ContainsFunc(all, func(o *pb.Member) bool { return o != l && slices.Contains(o.ClientURLs, u) })
	})
}

// findMembers reaches each member on its own, and checks that each endpoint is one of them. A proxy may drop a fenced
// etcd, and leads to the standby in the end, so neither a drain nor an abort could rely on it.
func (s *Source) findMembers(ctx context.Context) ([]member, error) {
	listed, _, err := s.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	members := make([]member, len(listed))
	err = each(listed, func(i int, l *pb.Member) (err error) {
		members[i], err = s.reach(ctx, l, listed)
		if err != nil {
			return fmt.Errorf("a switch must see that every member of etcd stops, but can't reach the member %q (%x) "+
				"on a client URL of its own, so start it, remove it, or fix its --advertise-client-urls: %w", l.Name, l.ID, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var urls, addresses []string
	for _, m := range members {
		urls, addresses = append(urls, m.URLs[0]), append(addresses, m.Addresses...)
	}
	return members, each(s.client.Conns(), func(_ int, conn *etcd.Conn) error {
		if at, err := s.knock(ctx, conn.Address); err == nil && slices.Contains(addresses, at) {
			return nil
		}
		return fmt.Errorf("the endpoint %s is not the client URL of a member of etcd, and a switch can't go through "+
			"a proxy; run sett standby follow again with --from-etcd %s", conn.Endpoint, strings.Join(urls, ","))
	})
}

// reach finds the addresses of l, which is one of all.
func (s *Source) reach(ctx context.Context, l *pb.Member, all []*pb.Member) (m member, err error) {
	m, err = member{ID: l.ID, Name: l.Name}, errors.New("it advertises none")
	for _, u := range ownURLs(l, all) {
		var at string
		at, err = s.identify(ctx, u, l.ID)
		if err == nil {
			m.URLs, m.Addresses = append(m.URLs, u), append(m.Addresses, at)
		}
	}
	if m.URLs == nil {
		return m, err
	}
	local := !slices.ContainsFunc(m.Addresses, isRemote)
	for _, u := range l.PeerURLs { // a firewall may hide them, and a single member often names localhost
		if at, err := s.knock(ctx, hostOf(u)); err == nil && (local || isRemote(at)) && s.servesPeers(ctx, u) {
			m.Addresses = append(m.Addresses, at)
		}
	}
	if !local {
		return m, nil
	}
	m.Machine, err = os.Hostname()
	return m, err
}

// servesPeers reports whether the source is at a peer URL. A single member never uses its own, so that may be a default
// which leads to another program. A URL with TLS is no default, and would need a peer's certificate.
func (s *Source) servesPeers(ctx context.Context, u string) bool {
	if strings.HasPrefix(u, "https://") {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, s.patience.request)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u+"/members", nil)
	if err != nil {
		return false
	}
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.Header.Get("X-Etcd-Cluster-ID") == fmt.Sprintf("%x", s.client.ClusterID())
}

// identify checks that the member id responds at a URL, and returns its IP:PORT.
func (s *Source) identify(ctx context.Context, u string, id uint64) (string, error) {
	var given []string
	for _, c := range s.client.Conns() {
		given = append(given, c.Endpoint)
	}
	if certs.AddressLike(given, u) == "" {
		return "", fmt.Errorf("%s has no TLS, unlike the given endpoints", u)
	}
	conn, err := s.client.Connect(u)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	header, err := peek(ctx, conn, 0)
	if err != nil {
		return "", err
	}
	if header.GetMemberId() != id {
		return "", fmt.Errorf("the member %x responds at %s", header.GetMemberId(), u)
	}
	return s.knock(ctx, conn.Address)
}

// knock opens and closes a connection, and returns the IP:PORT that has accepted it.
func (s *Source) knock(ctx context.Context, address string) (string, error) {
	conn, err := (&net.Dialer{Timeout: s.patience.request}).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.RemoteAddr().String(), nil
}

// checkStopped returns nil if the machine of m refuses connections to all its ports. Silence proves nothing: a member
// behind a partition still renews the leases of its clients.
func (s *Source) checkStopped(ctx context.Context, m member) error {
	unknown := func(cause error) error {
		return fmt.Errorf("it is unknown whether etcd's member %q has stopped: %w; if all members have, and stay down, "+
			"run sett standby switch --force", m.Name, cause)
	}
	if here, _ := os.Hostname(); m.Machine != "" && m.Machine != here {
		return unknown(fmt.Errorf("only the machine %s can reach it", m.Machine))
	}
	addresses := slices.Clone(m.Addresses)
	for _, u := range m.URLs { // it may have started again on another address
		if !slices.Contains(addresses, hostOf(u)) {
			addresses = append(addresses, hostOf(u))
		}
	}
	return each(addresses, func(i int, address string) error {
		switch _, err := s.knock(ctx, address); {
		case err == nil || errors.Is(err, syscall.ECONNRESET):
			return fmt.Errorf("etcd's member %q %w at %s, and could renew leases; "+
				"kill all members, and keep them down", m.Name, role.ErrRunning, address)
		case i < len(m.Addresses) && !errors.Is(err, syscall.ECONNREFUSED):
			return unknown(err)
		}
		return nil
	})
}

// hostOf returns the HOST:PORT of a URL, or "".
func hostOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Host
}

func isRemote(address string) bool {
	host, _, _ := net.SplitHostPort(address) // it is that of a connection
	return !net.ParseIP(host).IsLoopback()
}
