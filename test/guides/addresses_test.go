package guides

import (
	"strings"
	"testing"
)

// The hosts of the guide have no advertise settings, and are known by their names in join.
func TestHostsOutlastChangesOfTheirNetwork(t *testing.T) {
	inWorld(t, []string{"jq"}, func(w world) {
		w.sh("new-host " + strings.Join(hosts, " "))
		w.follow(productionPage, "Set up three hosts")
		w.sh("sett put greeting hello")
		w.awaitAllAt(`10\.71\.0\.1.:7000`)

		w.renumberAll()
		w.startBeforeTheNetwork()
		w.renumberRunning()
		w.listenOnOwnName()
	})
}

// awaitAllAt waits until three members are ready at Raft addresses that match a pattern. None may have lost its data.
func (w world) awaitAllAt(pattern string) {
	w.t.Helper()
	w.await(`sett health --cluster | grep '3 of 3 voters'
		test "$(sett members -o json | grep -oE '"` + pattern + `"' | sort -u | wc -l)" = 3`)
	for _, host := range hosts {
		w.await("sett health --endpoints https://" + host + ":8080")
		w.prints("hello", "sett get greeting --endpoints https://"+host+":8080")
		w.sh("ssh " + host + ` 'test -z "$(find /var/lib/sett -name "lost-*")"'`)
	}
}

func (w world) renumberAll() {
	w.sh(`for i in 1 2 3; do
			ssh host$i "systemctl kill --signal KILL sett; ip addr flush dev eth0; ip addr add 10.71.0.2$i/24 dev eth0"
			sed -i "s/.* host$i\$/10.71.0.2$i host$i/" /etc/hosts
		done
		for i in 1 2 3; do ssh host$i systemctl start sett; done`)
	w.awaitAllAt(`10\.71\.0\.2.:7000`)
}

// startBeforeTheNetwork starts a node while its machine has only the address of Docker's bridge.
func (w world) startBeforeTheNetwork() {
	w.sh(`ssh host1 'set -e; systemctl kill --signal KILL sett; ip addr flush dev eth0
		ip link add docker0 type bridge; ip addr add 172.17.0.1/16 dev docker0; ip link set docker0 up
		systemctl start sett'`)
	w.await("grep 'waits until an address of its machine leads to join' /run/hosts/host1.log")
	w.sh("ssh host1 ip addr add 10.71.0.21/24 dev eth0")
	w.awaitAllAt(`10\.71\.0\.2.:7000`)
}

// renumberRunning changes all addresses under running nodes, as DHCP may.
func (w world) renumberRunning() {
	w.sh(`for i in 1 2 3; do
			ssh host$i "ip addr flush dev eth0; ip addr add 10.71.0.3$i/24 dev eth0"
			sed -i "s/.* host$i\$/10.71.0.3$i host$i/" /etc/hosts
		done`)
	w.awaitAllAt(`10\.71\.0\.3.:7000`)
}

// listenOnOwnName lets a node listen on its name, to which its machine gives the address 127.0.1.1, as Debian does.
func (w world) listenOnOwnName() {
	w.sh(`sed 's/.* host1$/127.0.1.1 host1/' /etc/hosts >/run/debian-hosts
		ssh host1 'set -e; systemctl stop sett; mount --bind /run/debian-hosts /etc/hosts
			printf "raft-addr: host1:7000\ngossip-addr: host1:7946\n" >>/etc/sett/sett.yml; systemctl start sett'`)
	w.awaitAllAt(`(host1|10\.71\.0\.3[23]):7000`)
}
