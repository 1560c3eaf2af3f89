package etcdflags

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/kv/input"
)

const listenPeersFlag, advertisePeersFlag = "listen-peer-urls", "initial-advertise-peer-urls"

// peers sets the addresses between nodes. Gossip gets the same ones as Raft, and so travels through the same port.
func (p *Plan) peers(v values) error {
	listen := cmp.Or(v[listenPeersFlag], "http://localhost:2380")
	own, err := peerSockets(listenPeersFlag, listen)
	if err = cmp.Or(err, v.checkTLS("peer-", listenPeersFlag, own)); err != nil {
		return err
	}
	advertised, err := peerSockets(advertisePeersFlag, dialable(cmp.Or(v[advertisePeersFlag], listen)))
	if err != nil {
		return err
	}
	tls, plain := slices.ContainsFunc(own, hasTLS), slices.ContainsFunc(own, isPlain)
	p.Sockets["raft-addr"], p.derived, p.mixedPeers = own, v[advertisePeersFlag] == "", tls && plain
	// Every member reaches an http URL, also one that has no certificates yet.
	chosen := advertised[max(0, slices.IndexFunc(advertised, func(s Socket) bool { return s.Plain == plain }))]
	if !(chosen.Plain && plain || chosen.TLS && tls) {
		p.Stale = append(p.Stale, fmt.Errorf("--%s and --%s must both be http or both be https", listenPeersFlag, advertisePeersFlag))
	}
	p.set("raft-addr", listenPeersFlag, own[0].setting())
	p.set("gossip-addr", listenPeersFlag, own[0].setting())
	if !chosen.anyPort() {
		p.set("raft-advertise", advertisePeersFlag, chosen.Addr)
		p.set("gossip-advertise", advertisePeersFlag, chosen.Addr)
	} else if tls { // gossip would take a port of its own, without TLS
		return fmt.Errorf("bad value %q for --%s: with TLS, other members need a fixed port", chosen.url(), advertisePeersFlag)
	}
	p.Defaults["insecure"] = "true" // the operator has chosen http, or certificates replace the cluster secret
	if !tls {
		return nil
	}
	if p.PlainPeers = plain && chosen.Plain; plain {
		p.note("--%s has both http and https: other nodes need no certificate until you remove http", listenPeersFlag)
	}
	p.PeerAutoTLS, err = v.selfSigned("peer-", slices.Concat(own, advertised))
	p.PeerTLS = &peer.Certificates{
		Cert: v["peer-cert-file"], Key: v["peer-key-file"], ClientCert: v["peer-client-cert-file"], ClientKey: v["peer-client-key-file"],
		CA: v["peer-trusted-ca-file"], CRL: v["peer-crl-file"], Unverified: p.PeerAutoTLS != nil,
		CommonNames: input.List(v["peer-cert-allowed-cn"]), Hosts: input.List(v["peer-cert-allowed-hostname"]),
	}
	return err
}

// peerSockets parses this member's own peer URLs.
func peerSockets(flag, text string) ([]Socket, error) {
	list, err := parseURLs(flag, text)
	if err == nil && list[0].Unix != list[len(list)-1].Unix {
		return nil, fmt.Errorf("--%s mixes TCP and Unix sockets: all members must use one of the two", flag)
	}
	return list, err
}

// KeepsAddr reports whether a member advertises its stored peer address instead of the one in Settings. A member moves only
// on purpose: it keeps an address on which it listens unless it also listens on the new one. If no flag names an address, it
// keeps any that can lead to a peer URL.
func (p *Plan) KeepsAddr(stored string) bool {
	host, port, err := net.SplitHostPort(stored)
	if err != nil {
		return false
	}
	var listens []string
	for _, s := range p.Sockets["raft-addr"] {
		listens = append(listens, s.Addr)
	}
	if !p.derived {
		return slices.Contains(listens, stored) && !slices.Contains(listens, p.Settings["raft-advertise"])
	}
	isName := net.ParseIP(host) == nil && host != "localhost"
	return slices.ContainsFunc(listens, func(addr string) bool {
		h, listenPort, _ := net.SplitHostPort(addr) // parseURLs has checked it
		return listenPort == port && (h == host || h == "" || net.ParseIP(h).IsUnspecified() || isName && net.ParseIP(h) != nil)
	})
}
