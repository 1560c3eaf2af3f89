package gossip

import (
	"net"
	"strings"

	"github.com/settkv/sett/cluster/peer"
)

// secretErrors has memberlist's errors between nodes with different secrets. They have no types.
var secretErrors = map[string]error{
	"remote state is encrypted and encryption is not configured": peer.ErrEncrypted,
	"encryption is configured but remote state is not encrypted": peer.ErrPlain,
	"no installed keys could decrypt the message":                peer.ErrOtherSecret,
}

// secretError returns the value of secretErrors that a message means, or nil.
func secretError(msg string) error {
	for text, why := range secretErrors {
		if strings.Contains(msg, text) || strings.Contains(msg, why.Error()) {
			return why
		}
	}
	return nil
}

// warnOfSecret reports whether a message about the node at addr means that its secret is another one, and logs that
// once an hour for each host.
func (g *Gossip) warnOfSecret(msg, addr string) bool {
	why := secretError(msg)
	if why == nil {
		return false
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	if g.secrets.Allow(host + why.Error()) {
		g.log.Warn("no gossip with a node: "+why.Error(), "addr", addr)
	}
	return true
}

// logBridge turns memberlist's lines into log records. It logs memberlist's errors as
// warnings, because memberlist recovers by itself, and limits the rate of equal warnings.
type logBridge struct{ g *Gossip }

// Write implements io.Writer.
func (b *logBridge) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	level, rest, ok := strings.Cut(line, "] ")
	if !ok {
		rest = line
	}
	rest = strings.TrimPrefix(rest, "memberlist: ")
	switch {
	// Two kinds of message need no warning. NotifyConflict handles a conflicting address. And after every restart, a
	// node refutes the state that the others remember from its last run.
	case (level == "[ERR" || level == "[WARN") && !strings.HasPrefix(rest, "Conflicting address") &&
		!strings.HasPrefix(rest, "Refuting an alive"):
		_, from, _ := strings.Cut(rest, " from=")
		// A connection that one side has just closed is not worth a warning.
		if !strings.Contains(rest, "use of closed network connection") && !b.g.warnOfSecret(rest, from) &&
			b.g.warn.Allow(kindOf(rest)) {
			b.g.log.Warn("gossip: " + rest)
		}
	default:
		b.g.log.Debug("gossip: " + rest)
	}
	return len(p), nil
}

// kindOf derives a kind from a log line: it drops the digits and keeps the first 60 bytes.
func kindOf(line string) string {
	line = strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, line)
	return line[:min(len(line), 60)]
}
