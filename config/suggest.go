package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

// spelling reduces the names that a setting has as a flag, a variable and a key to one.
func spelling(name string) string {
	name = strings.NewReplacer("_", "-", ".", "-", " ", "-").Replace(strings.ToLower(strings.TrimSpace(name)))
	return strings.TrimPrefix(strings.TrimLeft(name, "-"), "sett-")
}

// synonyms has the names that other stores use for Sett's settings and flags.
var synonyms = map[string]string{
	"name": "id", "node": "id", "node-name": "id", "node-id": "id",
	"peers": "join", "retry-join": "join", "initial-cluster": "join",
	"port": "http-addr", "http-port": "http-addr", "listen": "http-addr", "listen-client-urls": "http-addr",
	"raft-port": "raft-addr", "listen-peer-urls": "raft-addr", "gossip-port": "gossip-addr",
	"cert-file": "tls-cert", "key-file": "tls-key", "encrypt": "cluster-secret", "gossip-key": "cluster-secret",
	"rev": "revision", "w": "output", "write-out": "output", "format": "output", "json": "output",
	"recurse": "prefix", "recursive": "prefix", "rf": "prefix", "cas": "if-match",
	"url": "endpoints", "ca-file": "cacert",
}

// suggestion returns the end of an error message that proposes a similar name, or "".
func suggestion(unknown string, known []string) string {
	if best := similar(unknown, known); best != "" {
		return "; did you mean " + best + "?"
	}
	return ""
}

// similar returns the known name that is most similar to the unknown one, or a few names. It returns "" if none is.
func similar(unknown string, known []string) string {
	typed := spelling(unknown)
	var spelled, related []string // related names have the typed one as a part, or the reverse
	for _, name := range known {
		s := spelling(name)
		spelled = append(spelled, s)
		if strings.Contains("-"+s+"-", "-"+typed+"-") || strings.HasPrefix(typed, s) && len(s) > 4 {
			related = append(related, name)
		}
	}
	if i := slices.Index(spelled, input.Closest(cmp.Or(synonyms[typed], typed), spelled)); i >= 0 {
		return known[i]
	}
	if len(related) > 4 {
		related = slices.DeleteFunc(related, func(name string) bool { return !strings.HasPrefix(spelling(name), typed) })
	}
	if len(related) > 10 {
		return ""
	}
	return strings.Join(related[:min(len(related), 4)], " or ")
}
