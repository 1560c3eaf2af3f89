package faulttest

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// Somebody who can reach the ports for other nodes, but has no secret or another cluster's, changes nothing there.
func TestUnauthenticatedPeersChangeNothing(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	c.must(blackbox.Fill(c.within(time.Minute), c.urls, "k", 100, 100))
	before, err := blackbox.AwaitEqual(c.within(20*time.Second), c.urls)
	c.must(err)
	servers := c.serverIDs()

	foreign, err := tls.LoadX509KeyPair(filepath.Join(work, "first", "client.pem"), filepath.Join(work, "first", "client-key.pem"))
	c.must(err)

	// Bytes of every kind at each port.
	noise := make([]byte, 1<<20)
	_, _ = rand.Read(noise) // never fails
	greetings := [][]byte{
		noise, []byte("GET / HTTP/1.1\r\n\r\n"), append([]byte("SettPeer\x02\x01"), noise[:1000]...), {22, 3, 1, 255, 255}, bytes.Repeat([]byte{0}, 1<<20), nil,
	}
	for _, n := range c.nodes {
		for _, flag := range []string{"--raft-addr", "--gossip-addr"} {
			addr := argument(n, flag)
			for range 2 {
				for _, g := range greetings {
					for _, network := range []string{"tcp", "udp"} {
						send(t, network, addr, g)
					}
				}
			}
			if flag == "--raft-addr" {
				for _, certificate := range []*tls.Certificate{{}, &foreign} {
					conn, err := tls.Dial("tcp", addr, &tls.Config{
						InsecureSkipVerify:   true,
						GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate, nil },
					})
					if err != nil {
						continue
					}
					// The node rejects the certificate only after the client's handshake.
					_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
					_, _ = conn.Write([]byte("SettPeer\x02\x03\x00\x01x\x00")) // a call from the server x, of no cluster
					if response, _ := io.ReadAll(io.LimitReader(conn, 1)); len(response) > 0 {
						t.Errorf("%s responds to a peer with %d certificates, none of them its cluster's", n.id, len(certificate.Certificate))
					}
					_ = conn.Close()
				}
			}
		}
	}

	// Whole nodes, which want to join.
	for name, secret := range map[string][]byte{"without": nil, "foreign": bytes.Repeat([]byte{'9'}, 32)} {
		s := (&cluster{t: t}).add(c.nodes[0].bin, name, t.TempDir())
		s.args = append(s.args, "--join", argument(c.nodes[0], "--gossip-addr"))
		if secret != nil {
			s.args = append(s.args, "--cluster-secret", base64.StdEncoding.EncodeToString(secret))
		}
		s.start(t)
		t.Cleanup(s.kill)
		reasons := map[*node]string{s: "encrypts, and this one has no cluster-secret", c.nodes[0]: "does not encrypt"}
		if secret != nil {
			reasons = map[*node]string{s: "has another cluster-secret", c.nodes[0]: "has another cluster-secret"}
		}
		for n, why := range reasons { // afterwards the new node listens on its ports
			c.must(blackbox.Await(c.within(20*time.Second), n.id+" to log why "+name+" is rejected", func(context.Context) error {
				log, err := os.ReadFile(n.log)
				if err == nil && !strings.Contains(string(log), "no gossip with a node: the other node "+why) {
					err = errors.New("it does not")
				}
				return err
			}))
		}
		// A member that invites the node must not reach it either.
		err = c.sett("join", "--id", name, "--raft-addr", argument(s, "--raft-addr"), "--http-addr", argument(s, "--http-addr"), "--timeout", "3s")
		if err == nil {
			t.Errorf("the node %s was taken in", name)
		}
		if _, err := blackbox.Fetch(c.within(5*time.Second), "GET", s.url+"/readyz"); err == nil {
			t.Errorf("the node %s is ready", name)
		}
	}

	after, err := blackbox.AwaitEqual(c.within(20*time.Second), c.urls)
	c.must(err)
	if after.Digest != before.Digest || fmt.Sprint(c.serverIDs()) != fmt.Sprint(servers) {
		t.Errorf("the cluster was changed: %+v, %+v", before.Digest, after.Digest)
	}
	c.mustRun()
	for _, n := range c.nodes {
		log, err := os.ReadFile(n.log)
		c.must(err)
		if lines := strings.Count(string(log), "refused a connection to raft-addr"); lines == 0 || lines > 20 {
			t.Errorf("%s tells of it in %d lines", n.id, lines)
		}
		if kb := memory(t, n); kb > 400<<10 {
			t.Errorf("%s uses %d KiB", n.id, kb)
		}
	}
}

// send opens a connection and sends b. The other side may reject all of it.
func send(t *testing.T, network, addr string, b []byte) {
	t.Helper()
	conn, err := net.DialTimeout(network, addr, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(200 * time.Millisecond))
	for len(b) > 0 {
		n, err := conn.Write(b[:min(len(b), 60_000)]) // a datagram at most
		if err != nil || network == "udp" {
			return
		}
		b = b[n:]
	}
}

// memory returns the resident memory of a node in KiB.
func memory(t *testing.T, n *node) (kb int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	if _, err := fmt.Sscan(rest, &kb); err != nil {
		t.Fatal(err)
	}
	return kb
}

// The traffic between the nodes shows the values of clients only without a secret.
func TestTrafficBetweenNodesIsEncrypted(t *testing.T) {
	t.Parallel()
	for _, secret := range []bool{false, true} {
		t.Run(fmt.Sprintf("secret=%v", secret), func(t *testing.T) {
			t.Parallel()
			marker := []byte("a marker that nobody else writes")
			var mu sync.Mutex
			found := false
			bin := mustBinary(t)
			c := &cluster{t: t}
			if secret {
				c.secret = filepath.Join(t.TempDir(), "secret")
				c.secrets('1')
			}
			var join []string
			for i := range 3 {
				n := c.add(bin, fmt.Sprint("n", i+1), t.TempDir())
				join = append(join, argument(n, "--gossip-addr"))
				// The others reach this node through a proxy, which looks at all bytes.
				n.args = append(n.args, "--raft-advertise", proxy(t, argument(n, "--raft-addr"), func(b []byte) {
					mu.Lock()
					defer mu.Unlock()
					found = found || bytes.Contains(b, marker)
				}))
			}
			c.start("--bootstrap-expect", "3", "--join", strings.Join(join, ","))
			for _, n := range c.nodes {
				c.send(http.MethodPut, n.url+"/v1/kv/written", string(marker))
			}
			mu.Lock()
			defer mu.Unlock()
			if found == secret {
				t.Errorf("the marker was found: %v", found)
			}
		})
	}
}

// proxy passes connections on to an address, and shows everything that they carry. It returns its own address.
func proxy(t *testing.T, to string, see func([]byte)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	pass := func(dst, src net.Conn) {
		defer dst.Close()
		defer src.Close()
		_, _ = io.Copy(dst, io.TeeReader(src, writerFunc(see)))
	}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go pass(out, in)
			go pass(in, out)
		}
	}()
	return l.Addr().String()
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) { f(b); return len(b), nil }
