package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/internal/network"
)

// joinResult is the result of the last attempt to join the node at one IP address.
type joinResult struct {
	ip         string // "" if the name did not resolve
	gossipAddr string // of the node that an address in Config.Join has led to, or ""
	lastMet    string // the last gossipAddr, which a failure while that node restarts does not erase
	err        error
}

func (r joinResult) failed() bool { return r.err != nil && !errors.Is(r.err, network.ErrSelf) }

// foreign reports whether the address has led to a member of another cluster.
func (r joinResult) foreign() bool { return errors.As(r.err, new(otherClusterError)) }

// joinResults holds the results of runJoin. The zero value is ready, and safe for concurrent use.
type joinResults struct {
	mu     sync.Mutex
	byAddr map[string]map[string]joinResult // by the address as it was given, and then by IP address
}

// resolved records a result of Gossip.resolve. It forgets the IP addresses that addr no longer has.
func (j *joinResults) resolved(addr string, hosts []network.Address, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	kept := map[string]joinResult{}
	for _, h := range hosts {
		kept[h.Host] = j.byAddr[addr][h.Host]
	}
	if err != nil {
		kept[""] = joinResult{err: err}
	}
	if j.byAddr == nil {
		j.byAddr = map[string]map[string]joinResult{}
	}
	j.byAddr[addr] = kept
}

// note records a result for an address that was passed to resolved.
func (j *joinResults) note(addr string, r joinResult) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r.lastMet = cmp.Or(r.gossipAddr, j.byAddr[addr][r.ip].lastMet)
	j.byAddr[addr][r.ip] = r
}

func (j *joinResults) last(addr, ip string) joinResult {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.byAddr[addr][ip]
}

// reached reports whether one of the IP addresses of addr has led to a node.
func (j *joinResults) reached(addr string) bool {
	return slices.ContainsFunc(j.ofOneFamily(addr), func(r joinResult) bool { return r.gossipAddr != "" })
}

// ofOneFamily returns the results for the IPv4 addresses of addr, or those for IPv6 if more of them have led to nodes.
// So a node with both kinds counts once. An address that has not been tried has a result without gossipAddr and err.
func (j *joinResults) ofOneFamily(addr string) []joinResult {
	j.mu.Lock()
	defer j.mu.Unlock()
	results, reached := map[bool][]joinResult{}, map[bool]int{} // by whether the address is IPv6
	for ip, r := range j.byAddr[addr] {
		v6 := strings.Contains(ip, ":")
		r.ip = ip
		results[v6] = append(results[v6], r)
		if r.gossipAddr != "" {
			reached[v6]++
		}
	}
	if len(results) == 0 {
		return []joinResult{{}}
	}
	return results[len(results[false]) == 0 || reached[true] > reached[false]]
}

// met returns the gossip addresses of the nodes to which addrs have last led.
func (j *joinResults) met(addrs []string) (found []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, addr := range addrs {
		for _, r := range j.byAddr[addr] {
			if r.lastMet != "" {
				found = append(found, r.lastMet)
			}
		}
	}
	return found
}

// failures returns a sentence about those of addrs at which the last attempt has failed, or "" if there are none.
func (j *joinResults) failures(addrs []string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var list []string
	for _, addr := range addrs {
		for ip, r := range j.byAddr[addr] {
			switch {
			case !r.failed():
			case len(j.byAddr[addr]) > 1:
				list = append(list, fmt.Sprintf("%s at %s (%s)", addr, ip, joinCause(r.err)))
			default:
				list = append(list, fmt.Sprintf("%s (%s)", addr, joinCause(r.err)))
			}
		}
	}
	if list == nil {
		return ""
	}
	slices.Sort(list)
	return ". No gossip with " + strings.Join(list, ", ")
}
