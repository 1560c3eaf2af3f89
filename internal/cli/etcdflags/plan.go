package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/base/login"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// Plan says how to run a node in the place of etcd.
type Plan struct {
	// Version is true if only the version is asked for. The other fields are empty then.
	Version bool
	// Settings has the settings that etcd's flags determine, by name. Origins has the flag behind each.
	Settings, Origins map[string]string
	// Defaults replace Sett's defaults by etcd's. Sett's variables and file override them.
	Defaults map[string]string
	// Also has, for an address in Settings, the further addresses that serve the same.
	Also map[string][]string
	// Plain has the addresses in Also that serve clients without TLS, although the others use it.
	Plain []string
	// ClientURL is the advertised client URL, or "" if there is none.
	ClientURL string
	// ClusterToken is empty only for a node that joins an existing cluster and names no token.
	ClusterToken string
	// WALDir is where etcd has kept its log, or "" for the default.
	WALDir string
	// Membership has the rest of the flags about members.
	Membership Membership
	// PeerTLS is nil if the peer URLs are http.
	PeerTLS *peer.Certificates
	// AutoTLS and PeerAutoTLS, if not nil, stand for the certificate files of clients and of PeerTLS.
	AutoTLS, PeerAutoTLS *SelfSigned
	// Login has the options for passwords and logins.
	Login login.Config
	// LogOutputs lists "stderr", "stdout" and paths.
	LogOutputs []string
	// Notes are lines for the log.
	Notes []string
	// Stale has the errors in the --initial- flags. They count only for a node without data, because etcd reads these flags
	// only at the first start. The other fields are as without the wrong values.
	Stale []error

	// derived is true if no flag gives the advertised peer address.
	derived bool
}

// SelfSigned describes a certificate that the node makes for itself.
type SelfSigned struct {
	Use   string   // "client" or "peer"
	Addrs []string // host:port
	Years int
}

// selfSigned returns the certificate that --auto-tls or --peer-auto-tls asks for, or nil. As in etcd, files rank above these flags.
func (p *Plan) selfSigned(v values, prefix, addr, advertised string) (*SelfSigned, error) {
	if v[prefix+"auto-tls"] != "true" || v[prefix+"cert-file"] != "" {
		return nil, nil
	}
	text := cmp.Or(v["self-signed-cert-validity"], "1")
	years, err := input.Uint(text)
	if err != nil || years < 1 || years > 1000 {
		return nil, fmt.Errorf("bad value %q for --self-signed-cert-validity: want 1 to 1000 years", text)
	}
	use := strings.TrimSuffix(cmp.Or(prefix, "client"), "-")
	return &SelfSigned{Use: use, Addrs: append([]string{addr, advertised}, p.Also[addr]...), Years: int(years)}, nil
}

// Translate reads etcd's arguments, without the program's name, and the environment. It returns flag.ErrHelp for --help.
func Translate(args, environ []string) (*Plan, error) {
	p := &Plan{Settings: map[string]string{}, Origins: map[string]string{}, Also: map[string][]string{}}
	v, err := p.read(args, environ)
	if err != nil {
		return nil, err
	}
	if v["version"] == "true" {
		return &Plan{Version: true}, nil
	}
	known := specs()
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch s := known[name]; {
		case s.treatment == refused && !s.asksNothing(v[name]):
			return nil, fmt.Errorf("--%s is not supported: %s", name, s.why)
		case s.treatment == ignored && v[name] != "":
			p.note("--%s is ignored: %s", name, s.why)
		}
	}
	name := cmp.Or(v["name"], "default")
	p.Defaults = map[string]string{
		"id": "default", "data-dir": name + ".etcd", "tls-min-version": "1.2",
		"max-key-bytes": strconv.Itoa(kv.MaxKeyBytesBound), "history-retention": kv.FormatDuration(kv.HistoryRetentionBound),
	}
	for flag, setting := range map[string]string{
		"name": "id", "data-dir": "data-dir", "cert-file": "tls-cert", "key-file": "tls-key", "trusted-ca-file": "tls-client-ca",
		"tls-min-version": "tls-min-version", "warning-unary-request-duration": "slow-request",
	} {
		p.set(setting, flag, v[flag])
	}
	p.WALDir = v["wal-dir"]
	if err := p.logins(v, environ); err != nil {
		return nil, err
	}
	p.logging(v)
	return p, cmp.Or(p.clients(v), p.peers(v), p.members(v, name), p.limits(v), p.compaction(v))
}

func (p *Plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// set gives a setting the value that comes from flag, unless the value is empty.
func (p *Plan) set(setting, flag, value string) {
	if value != "" {
		p.Settings[setting], p.Origins[setting] = value, "--"+flag
	}
}

// urls is a list of URLs with one scheme.
type urls struct {
	addrs []string // host:port
	tls   bool
}

func parseURLs(flag, text string) (list urls, err error) {
	for i, item := range input.List(text) {
		u, err := url.Parse(item)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" || strings.TrimSuffix(item, "/") != u.Scheme+"://"+u.Host {
			return list, fmt.Errorf("bad value %q for --%s: want http://HOST:PORT or https://HOST:PORT", item, flag)
		}
		if i > 0 && list.tls != (u.Scheme == "https") {
			return list, fmt.Errorf("--%s mixes http and https: a node uses TLS on all of these addresses or on none", flag)
		}
		list.tls = u.Scheme == "https"
		if !slices.Contains(list.addrs, u.Host) {
			list.addrs = append(list.addrs, u.Host)
		}
	}
	if len(list.addrs) == 0 {
		return list, fmt.Errorf("bad value %q for --%s: want at least one URL", text, flag)
	}
	return list, nil
}

// dialable replaces the wildcard hosts in a list of URLs by localhost, which is where they lead a client.
var dialable = strings.NewReplacer("//0.0.0.0:", "//localhost:", "//[::]:", "//localhost:", "//:", "//localhost:").Replace

// listen makes a setting listen on the URLs of flag.
func (p *Plan) listen(setting, flag, text string) (tls bool, err error) {
	list, err := parseURLs(flag, text)
	if err == nil {
		p.set(setting, flag, list.addrs[0])
		p.Also[list.addrs[0]] = list.addrs[1:]
	}
	return list.tls, err
}

// checkTLS rejects URLs and certificate flags that contradict each other. prefix is "" or "peer-".
func (v values) checkTLS(prefix, flag string, tls bool) error {
	for _, name := range []string{"auto-tls", "cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "cert-allowed-cn", "cert-allowed-hostname"} {
		if text := v[prefix+name]; !tls && text != "" && text != "false" {
			return fmt.Errorf("--%s%s would protect nothing, because --%s has no https URL: use https, or remove the flag", prefix, name, flag)
		}
	}
	switch {
	case (v[prefix+"cert-file"] == "") != (v[prefix+"key-file"] == ""), tls && v[prefix+"cert-file"] == "" && v[prefix+"auto-tls"] != "true":
		return fmt.Errorf("--%s has an https URL, which needs --%scert-file and --%[2]skey-file, or --%[2]sauto-tls", flag, prefix)
	case v[prefix+"trusted-ca-file"] != "" && v[prefix+"cert-file"] == "":
		return fmt.Errorf("--%strusted-ca-file needs --%[1]scert-file and --%[1]skey-file: --%[1]sauto-tls verifies nobody", prefix)
	case v[prefix+"trusted-ca-file"] == "" && v[prefix+"cert-allowed-cn"]+v[prefix+"cert-allowed-hostname"] != "":
		return fmt.Errorf("--%scert-allowed-cn and --%[1]scert-allowed-hostname need --%[1]strusted-ca-file: anybody can sign a name", prefix)
	case v[prefix+"trusted-ca-file"] == "" && v[prefix+"client-cert-auth"] == "true":
		return fmt.Errorf("--%sclient-cert-auth needs --%[1]strusted-ca-file", prefix)
	}
	return nil
}

// byScheme splits a list that has both https and http URLs. It returns any other list as first.
func byScheme(text string) (first, plain string) {
	var https, rest []string
	for _, item := range input.List(text) {
		if strings.HasPrefix(item, "https:") {
			https = append(https, item)
		} else {
			rest = append(rest, item)
		}
	}
	if len(https) == 0 {
		return text, ""
	}
	return strings.Join(https, ","), strings.Join(rest, ",")
}

func (p *Plan) clients(v values) error {
	const flag = "listen-client-urls"
	first, plain := byScheme(cmp.Or(v[flag], "http://localhost:2379") + "," + v["listen-client-http-urls"])
	tls, err := p.listen("etcd-addr", flag, first)
	if err = cmp.Or(err, v.checkTLS("", flag, tls)); err != nil {
		return err
	}
	if plain != "" {
		list, err := parseURLs(flag, plain)
		if err != nil {
			return err
		}
		addr := p.Settings["etcd-addr"]
		p.Plain, p.Also[addr] = list.addrs, append(p.Also[addr], list.addrs...)
		p.note("%s in --%s serves clients without TLS, and asks them for no certificate", plain, flag)
	}
	if v["client-cert-auth"] == "true" {
		p.set("etcd-cert-login", "client-cert-auth", "true")
	}
	if text, _ := byScheme(dialable(v["advertise-client-urls"])); text != "" {
		list, err := parseURLs("advertise-client-urls", text)
		if err != nil {
			return err
		}
		p.set("etcd-advertise", "advertise-client-urls", list.addrs[0])
		p.ClientURL = strings.TrimSuffix(input.List(text)[0], "/")
	}
	if p.AutoTLS, err = p.selfSigned(v, "", p.Settings["etcd-addr"], p.Settings["etcd-advertise"]); err != nil {
		return err
	}
	if text := v["listen-metrics-urls"]; text != "" {
		if tls, err = p.listen("probe-addr", "listen-metrics-urls", text); err == nil && tls {
			err = errors.New("--listen-metrics-urls with https is not supported: use http on a trusted address, or read /metrics at a client URL")
		}
	}
	return err
}

// peers sets the addresses between nodes. Gossip gets the same ones as Raft, and so travels through the same port.
func (p *Plan) peers(v values) error {
	const flag, advertiseFlag = "listen-peer-urls", "initial-advertise-peer-urls"
	listen := cmp.Or(v[flag], "http://localhost:2380")
	tls, err := p.listen("raft-addr", flag, listen)
	if err = cmp.Or(err, v.checkTLS("peer-", flag, tls)); err != nil {
		return err
	}
	advertised, err := parseURLs(advertiseFlag, dialable(cmp.Or(v[advertiseFlag], listen)))
	if err != nil {
		return err
	}
	p.derived = v[advertiseFlag] == ""
	if advertised.tls != tls {
		p.Stale = append(p.Stale, fmt.Errorf("--%s and --%s must both be http or both be https", flag, advertiseFlag))
	}
	p.set("gossip-addr", flag, p.Settings["raft-addr"])
	p.set("raft-advertise", advertiseFlag, advertised.addrs[0])
	p.set("gossip-advertise", advertiseFlag, advertised.addrs[0])
	p.Defaults["insecure"] = "true" // the operator has chosen http, or certificates replace the cluster secret
	if !tls {
		return nil
	}
	p.PeerTLS = &peer.Certificates{
		Cert: v["peer-cert-file"], Key: v["peer-key-file"], ClientCert: v["peer-client-cert-file"], ClientKey: v["peer-client-key-file"],
		CA: v["peer-trusted-ca-file"], CommonNames: input.List(v["peer-cert-allowed-cn"]), Hosts: input.List(v["peer-cert-allowed-hostname"]),
	}
	p.PeerAutoTLS, err = p.selfSigned(v, "peer-", p.Settings["raft-addr"], advertised.addrs[0])
	p.PeerTLS.Unverified = p.PeerAutoTLS != nil
	return err
}

// KeepsAddr reports whether a member advertises its stored peer address instead of the one in Settings. A member moves only
// on purpose: it keeps an address on which it listens unless it also listens on the new one. If no flag names an address, it
// keeps any that can lead to a peer URL.
func (p *Plan) KeepsAddr(stored string) bool {
	host, port, err := net.SplitHostPort(stored)
	if err != nil {
		return false
	}
	first := p.Settings["raft-addr"]
	listens := append([]string{first}, p.Also[first]...)
	if !p.derived {
		return slices.Contains(listens, stored) && !slices.Contains(listens, p.Settings["raft-advertise"])
	}
	isName := net.ParseIP(host) == nil && host != "localhost"
	return slices.ContainsFunc(listens, func(addr string) bool {
		h, listenPort, _ := net.SplitHostPort(addr) // parseURLs has checked it
		return listenPort == port && (h == host || h == "" || net.ParseIP(h).IsUnspecified() || isName && net.ParseIP(h) != nil)
	})
}

func (p *Plan) limits(v values) error {
	const progress, request = "watch-progress-notify-interval", "max-request-bytes"
	if d, err := input.Duration(v[progress]); err != nil || d > 0 { // 0 is the default
		p.set("etcd-progress-interval", progress, v[progress])
	}
	if v[request] == "" {
		return nil
	}
	n, err := input.Size(v[request])
	if err != nil {
		return fmt.Errorf("bad value for --%s: %w", request, err)
	}
	bounded := min(max(n, kv.MaxRequestBytesFloor), kv.MaxRequestBytesBound)
	if bounded != n {
		p.note("--%s is %d, the nearest value that Sett supports", request, bounded)
	}
	p.set(request, request, strconv.FormatInt(bounded, 10))
	p.set("max-value-bytes", request, strconv.FormatInt(min(bounded, kv.MaxValueBytesBound), 10))
	return nil
}

func (p *Plan) compaction(v values) error {
	const flag = "auto-compaction-retention"
	mode, text := cmp.Or(v["auto-compaction-mode"], "periodic"), cmp.Or(v[flag], "0")
	if mode != "periodic" && mode != "revision" {
		return fmt.Errorf("bad value %q for --auto-compaction-mode: want periodic or revision", mode)
	}
	if _, err := input.Uint(text); err == nil {
		text += "h"
	}
	d, err := input.Duration(text)
	switch {
	case mode == "revision" && (err != nil || d > 0):
		p.Defaults["history-retention"] = kv.FormatDuration(time.Hour)
		p.note("--auto-compaction-mode=revision is not followed: Sett keeps history by age (history-retention, one hour by default)")
	case err != nil:
		return fmt.Errorf("bad value for --%s: %w", flag, err)
	case d > 0:
		p.set("history-retention", flag, text)
	}
	return nil
}

func (p *Plan) logging(v values) {
	level := strings.NewReplacer("dpanic", "error", "panic", "error", "fatal", "error").Replace(v["log-level"])
	if v["debug"] == "true" {
		level = "debug"
	}
	p.set("log-level", "log-level", level)
	p.set("log-format", "log-format", strings.Replace(v["log-format"], "console", "text", 1))
	for _, out := range input.List(cmp.Or(v["log-outputs"], v["log-output"], "default")) {
		if out == "default" || out == "systemd/journal" { // systemd sends standard error to its journal
			out = "stderr"
		}
		if !slices.Contains(p.LogOutputs, out) {
			p.LogOutputs = append(p.LogOutputs, out)
		}
	}
}
