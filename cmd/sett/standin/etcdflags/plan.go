package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Plan says how to run a node in the place of etcd.
type Plan struct {
	// Version is true if only the version is asked for. The other fields are empty then.
	Version bool
	// Settings has the settings that etcd's flags determine, by name. Origins has the flag behind each.
	Settings, Origins map[string]string
	// Defaults replace Sett's defaults by etcd's. Sett's variables and file override them.
	Defaults map[string]string
	// Sockets has all sockets of the settings etcd-addr, raft-addr and probe-addr. The address in Settings stands for them.
	Sockets map[string][]Socket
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
	// PlainPeers is true if the node has PeerTLS, but still advertises an http URL. It then reaches nodes without TLS too.
	PlainPeers bool
	// ElectionTimeout is 0 for Sett's default.
	ElectionTimeout time.Duration
	// KeepRevisions, if not 0, is the number of revisions that a periodic compaction leaves.
	KeepRevisions uint64
	// AutoTLS and PeerAutoTLS, if not nil, stand for the certificate files of clients and of PeerTLS.
	AutoTLS, PeerAutoTLS *SelfSigned
	// Login has the options for passwords and logins.
	Login access.LoginConfig
	// LogOutputs lists "stderr", "stdout" and paths.
	LogOutputs []string
	Options    Options
	// Notes are lines for the log.
	Notes []string
	// Stale has the errors in the --initial- flags. They count only for a node without data, because etcd reads these flags
	// only at the first start. The other fields are as without the wrong values.
	Stale []error

	// derived is true if no flag gives the advertised peer address.
	derived bool
	// mixedPeers is true if the node listens for other nodes both with and without TLS.
	mixedPeers bool
	// lines has "FILE:LINE" for each flag that comes from the configuration file.
	lines map[string]string
	// mistakes has the errors after which the translation has gone on.
	mistakes []error
}

// Translate reads etcd's arguments, without the program's name, and the environment. It returns flag.ErrHelp for --help.
// Its error joins all mistakes. The plan is then incomplete, or nil if the flags could not be read.
func Translate(args, environ []string) (*Plan, error) {
	p := &Plan{Settings: map[string]string{}, Origins: map[string]string{}, Sockets: map[string][]Socket{}, lines: map[string]string{}}
	v, err := p.read(args, environ)
	if err != nil {
		return nil, errors.Join(append(p.mistakes, err)...)
	}
	if v["version"] == "true" && p.mistakes == nil {
		return &Plan{Version: true}, nil
	}
	p.translate(v, environ)
	for i, stale := range p.Stale {
		p.Stale[i] = p.locate(stale)
	}
	return p, errors.Join(p.mistakes...)
}

// fail records a mistake, unless err is nil.
func (p *Plan) fail(err error) {
	if err != nil {
		p.mistakes = append(p.mistakes, err)
	}
}

func (p *Plan) translate(v values, environ []string) {
	known := specs()
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch s := known[name]; {
		case s.treatment == refused && !s.asksNothing(v[name]):
			p.fail(p.locate(fmt.Errorf("--%s is not supported: %s", name, s.why)))
		case s.treatment == ignored && v[name] != "":
			p.note("--%s is ignored: %s", name, s.why)
		}
	}
	name := cmp.Or(v["name"], "default")
	p.Defaults = map[string]string{
		"id": "default", "data-dir": name + ".etcd", "tls-min-version": "1.2",
		"max-key-bytes": strconv.Itoa(kv.MaxKeyBytesBound), "history-retention": kv.FormatDuration(kv.HistoryRetentionBound),
		"undo-window": "24h", // also with a short --auto-compaction-retention
	}
	for flag, setting := range map[string]string{
		"name": "id", "data-dir": "data-dir", "cert-file": "tls-cert", "key-file": "tls-key", "trusted-ca-file": "tls-client-ca",
		"tls-min-version": "tls-min-version", "tls-max-version": "tls-max-version", "cipher-suites": "tls-cipher-suites",
		"client-crl-file": "tls-client-crl", "client-cert-allowed-cn": "tls-client-names", "client-cert-allowed-hostname": "tls-client-hosts",
		"warning-unary-request-duration": "slow-request",
	} {
		p.set(setting, flag, v[flag])
	}
	p.WALDir = v["wal-dir"]
	p.logging(v)
	for _, err := range []error{
		p.logins(v, environ), p.clients(v), p.peers(v), p.members(v, name),
		p.limits(v), p.compaction(v), p.tuning(v), p.options(v), p.api(v),
	} {
		p.fail(p.locate(err))
	}
}

func (p *Plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// set gives a setting the value that comes from flag, unless the value is empty.
func (p *Plan) set(setting, flag, value string) {
	if value != "" {
		p.Settings[setting], p.Origins[setting] = value, "--"+flag
		if line := p.lines[flag]; line != "" {
			p.Origins[setting] = flag + " in " + line
		}
	}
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
	if bounded < n {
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
	if n, err := input.Uint(text); err == nil && mode == "revision" {
		p.KeepRevisions = n
		return nil
	} else if err == nil {
		text += "h"
	}
	d, err := input.Duration(text)
	switch {
	case mode == "revision" && err == nil:
		p.note("--%s=%s compacts nothing, as in etcd: the mode revision wants a number of revisions", flag, text)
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
