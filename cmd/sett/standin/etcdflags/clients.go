package etcdflags

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

const httpFlag = "listen-client-http-urls"

// listen makes a setting for clients listen on the URLs of flag.
func (p *Plan) listen(setting, flag, text string) error {
	list, err := parseSockets(flag, text)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(list, func(s Socket) bool { return s.Plain && s.TLS }); i >= 0 {
		return errMixed(flag, list[i])
	}
	p.Sockets[setting] = list
	p.set(setting, flag, list[0].setting())
	return nil
}

func errMixed(flag string, s Socket) error {
	return fmt.Errorf("--%s has %s both with and without TLS: give each a port of its own", flag, s.Addr)
}

// listenForHTTP adds the sockets without gRPC. They come last, because the node may advertise its first socket.
func (p *Plan) listenForHTTP(text string) error {
	list, err := parseSockets(httpFlag, text)
	for _, s := range list {
		own := p.Sockets["etcd-addr"]
		switch i := slices.IndexFunc(own, s.sameAddr); {
		case s.Plain && s.TLS, i >= 0 && own[i] != s:
			return errMixed(httpFlag, s)
		case i < 0:
			s.HTTPOnly = true
			p.Sockets["etcd-addr"] = append(own, s)
		}
	}
	return err
}

// clients sets the addresses for clients and for probes, which share their certificates.
func (p *Plan) clients(v values) error {
	const flag, metricsFlag = "listen-client-urls", "listen-metrics-urls"
	err := p.listen("etcd-addr", flag, cmp.Or(v[flag], "http://localhost:2379"))
	if err == nil && len(input.List(v[httpFlag])) > 0 {
		err = p.listenForHTTP(v[httpFlag])
	}
	if err == nil && v[metricsFlag] != "" {
		err = p.listen("probe-addr", metricsFlag, v[metricsFlag])
	}
	if err != nil {
		return err
	}
	own, probes, asking := p.Sockets["etcd-addr"], p.Sockets["probe-addr"], flag
	if i := slices.IndexFunc(own, hasTLS); i >= 0 && own[i].HTTPOnly {
		asking = httpFlag
	} else if i < 0 && slices.ContainsFunc(probes, hasTLS) {
		asking = metricsFlag
	}
	if err := v.checkTLS("", asking, slices.Concat(own, probes)); err != nil {
		return err
	}
	if v["client-cert-auth"] == "true" {
		p.set("etcd-cert-login", "client-cert-auth", "true")
	}
	advertised, err := p.advertiseClients(v)
	if err != nil {
		return err
	}
	if p.AutoTLS, err = v.selfSigned("", slices.Concat(own, advertised, probes)); err != nil {
		return err
	}
	for _, s := range own {
		const open = "%s in --%s serves clients without TLS, and asks them for no certificate"
		switch {
		case !s.Plain || !p.Certified("etcd-addr"):
		case !s.HTTPOnly:
			p.note(open, s.url(), flag)
		case v["enable-grpc-gateway"] != "false":
			p.note(open, s.url(), httpFlag)
		}
	}
	p.browsers(v)
	return nil
}

// advertiseClients chooses the advertised client URL, and returns all candidates. With port 0, the node finds the URL itself.
func (p *Plan) advertiseClients(v values) (list []Socket, err error) {
	const flag = "advertise-client-urls"
	list = p.Sockets["etcd-addr"]
	if v[flag] != "" {
		if list, err = parseSockets(flag, dialable(v[flag])); err != nil {
			return nil, err
		}
	}
	switch first := list[0]; {
	case first.Unix:
		p.ClientURL = first.url()
	case first.anyPort():
	case v[flag] != "":
		p.ClientURL = first.url()
		p.set("etcd-advertise", flag, first.Addr)
	case first.Plain && slices.ContainsFunc(slices.Concat(list, p.Sockets["probe-addr"]), hasTLS):
		// The node would take its certificate for a sign of https.
		p.ClientURL = dialable(first.url())
	}
	return list, nil
}

// browsers sets which web pages may use the node.
func (p *Plan) browsers(v values) {
	origins := input.List(v["cors"])
	if slices.Contains(origins, "*") {
		p.note("* in --cors is ignored: name each origin whose pages may use the API")
	}
	p.set("cors-origins", "cors", strings.Join(slices.DeleteFunc(origins, func(o string) bool { return o == "*" }), ","))
	// etcd checks the host only without TLS, where no certificate does it.
	if hosts := v["host-whitelist"]; !slices.Contains(input.List(hosts), "*") && slices.ContainsFunc(p.Sockets["etcd-addr"], isPlain) {
		p.set("allowed-hosts", "host-whitelist", hosts)
	}
}
