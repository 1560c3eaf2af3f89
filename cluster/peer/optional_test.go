package peer

import (
	"context"
	"log/slog"
	"net"
	"testing"
)

type optionalListener struct{ net.Listener }

func (l optionalListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return OptionalTLS{c}, err
}

func TestPlainTextOnlyWhereBothSidesAllowIt(t *testing.T) {
	t.Parallel()
	good, foreign := certificatesOf(t, "a", "a"), certificatesOf(t, "b", "a")
	type side struct {
		certs *Certificates
		plain bool
	}
	none, both, strict, stranger := side{}, side{&good, true}, side{&good, false}, side{&foreign, true}
	open := func(s side, l net.Listener, to string) *Port {
		cfg := Config{
			ServerID: "s", ClusterID: func() string { return "" }, Listener: l, DialPlain: s.plain, Logger: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", to) },
		}
		if s.plain && l != nil {
			cfg.Listener = optionalListener{l}
		}
		if s.certs != nil {
			var err error
			if cfg.TLS, err = s.certs.TLS(); err != nil {
				t.Fatal(err)
			}
		}
		p := Open(cfg)
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	for i, tt := range []struct {
		dialer, acceptor side
		want             string
	}{
		{none, both, "plain"}, {both, none, "plain"}, {both, both, "tls"}, {both, strict, "tls"}, {strict, both, "tls"},
		{none, strict, "refused"}, {strict, none, "refused"}, {both, stranger, "refused"}, {stranger, both, "refused"},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		acceptAll(open(tt.acceptor, l, "").Streams(Calls))
		dialer, got := open(tt.dialer, nil, l.Addr().String()).Streams(Calls), "refused"
		for try := 0; try < 3 && got == "refused"; try++ { // a pause of the machine may end a handshake
			if c, err := dialer.Dial(t.Context(), Target{Addr: nodeName + ":1"}); err == nil {
				got = map[bool]string{true: "plain", false: "tls"}[c.(*conn).Conn == c.(*conn).socket]
			}
		}
		if got != tt.want {
			t.Errorf("case %d: got %s, want %s", i, got, tt.want)
		}
	}
}
