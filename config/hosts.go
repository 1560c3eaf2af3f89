package config

import (
	"slices"

	"github.com/settkv/sett/kv/input"
)

// AllHosts makes a node serve every host name, if it is the only element of Config.AllowedHosts.
const AllHosts = "all"

// allowedHost is the type of an element of allowed-hosts.
var allowedHost = valueType[string]{"host", func(s string) (string, error) {
	if slices.Contains([]string{AllHosts, "any", "*"}, input.Word(s)) {
		return AllHosts, nil
	}
	return host.parse(s)
}, same}

// checkHosts rejects a list of allowed-hosts that does not do what it says. Only etcd's flag may have a wildcard.
func (l *Loaded) checkHosts() error {
	switch hosts := l.Config.AllowedHosts; {
	case len(hosts) > 1 && slices.Contains(hosts, AllHosts):
		return l.conflict("allowed-hosts", "has all among names: want all alone, or a list without it")
	case slices.ContainsFunc(hosts, isWildcard) && l.origins["allowed-hosts"] == "":
		return l.conflict("allowed-hosts", "has a wildcard address, which matches no name: "+
			"list the names that clients use, or write all")
	}
	return nil
}
