package node

import (
	"fmt"
	"net"
	"testing"

	"github.com/miekg/dns"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/test/check"
)

func TestDNSTellsWhereAMachinesOwnNameLeads(t *testing.T) {
	records := map[string][]string{
		"host1.lan. A":    {"host1.lan. CNAME vm.lan.", "vm.lan. A 10.0.0.9"},
		"host1.lan. AAAA": {"host1.lan. AAAA fd00::9"},
		"host2. A":        {"host2. A 127.0.1.1"}, // a local resolver repeats /etc/hosts
	}
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	check.Must(t, err)
	server := &dns.Server{PacketConn: socket, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		for _, text := range records[q.Question[0].Name+" "+dns.TypeToString[q.Question[0].Qtype]] {
			record, _ := dns.NewRR(text)
			reply.Answer = append(reply.Answer, record)
		}
		_ = w.WriteMsg(reply)
	})}
	go func() { _ = server.ActivateAndServe() }()
	defer socket.Close()

	conf := &dns.ClientConfig{
		Servers: []string{"127.0.0.1"}, Port: network.PortOf(socket.LocalAddr().String()), Search: []string{"lan"}, Ndots: 1,
	}
	for host, want := range map[string]string{"host1": "[10.0.0.9 fd00::9]", "host2": "[]", "host3": "[]"} {
		if got := fmt.Sprint(askDNS(t.Context(), conf, host)); got != want {
			t.Errorf("%s leads to %s, want %s", host, got, want)
		}
	}
}
