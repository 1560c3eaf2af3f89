package etcdflags

import (
	"fmt"
	"strings"
	"testing"
)

func TestURLsWithoutGRPC(t *testing.T) {
	const split = "--auto-tls --listen-client-urls=https://a:1 --listen-client-http-urls=http://a:2"
	const warning = "http://a:2 in --listen-client-http-urls"
	for flags, warns := range map[string]bool{split: true, split + " --enable-grpc-gateway=false": false} {
		if notes := translate(t, flags).Notes; strings.Contains(fmt.Sprint(notes), warning) != warns {
			t.Errorf("%s: the notes are %q", flags, notes)
		}
	}
	p := translate(t, "--auto-tls --listen-client-urls=http://a:1 --listen-client-http-urls=https://a:2,http://a:1")
	if s := p.Sockets["etcd-addr"]; len(s) != 2 || s[0].HTTPOnly || !s[1].HTTPOnly || p.ClientURL != "http://a:1" {
		t.Errorf("the node listens on %+v, and advertises %q", s, p.ClientURL)
	}
}

func TestRejectedURLsShowNoPassword(t *testing.T) {
	for _, flag := range []string{
		"--listen-client-urls=http", "--listen-client-http-urls=http", "--advertise-client-urls=https",
		"--listen-peer-urls=unix", "--initial-cluster=default=http", "http",
	} {
		p, err := Translate([]string{flag + "://user:secret@a:1"}, nil)
		text := fmt.Sprint(err)
		if p != nil {
			text += fmt.Sprint(p.Stale)
		}
		if strings.Contains(text, "secret") || !strings.Contains(text, "xxxxx@a:1") {
			t.Errorf("%s: %s", flag, text)
		}
	}
}
