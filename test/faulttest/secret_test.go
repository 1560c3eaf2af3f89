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

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// Somebody who can reach the ports for other nodes, but has no secret or another cluster's, changes nothing there.
func TestUnauthenticatedPeersChangeNothing(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	c.must(blackbox.Fill(c.within(time.Minute), c.URLs(), "k", 100, 100))
	before := c.awaitEqual(20 * time.Second)
	servers := c.serverIDs()

	foreign, err := tls.LoadX509KeyPair(filepath.Join(work, "first", "client.pem"), filepath.Join(work, "first", "client-key.pem"))
	c.must(err)

	// Bytes of every kind at each port.
	noise := make([]byte, 1<<20)
	_, _ = rand.Read(noise) // never fails
	greetings := [][]byte{
		noise, []byte("GET / HTTP/1.1\r\n\r\n"), append([]byte("SettPeer\x02\x01"), noise[:1000]...), {22, 3, 1, 255, 255}, bytes.Repeat([]byte{0}, 1<<20), nil,
	}
	for _, n := range c.Nodes {
		for _, addr := range []string{n.RaftAddr, n.GossipAddr} {
			for range 2 {
				for _, g := range greetings {
					for _, network := range []string{"tcp", "udp"} {
						send(t, network, addr, g)
					}
				}
			}
			if addr == n.RaftAddr {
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
						t.Errorf("%s responds to a peer with %d certificates, none of them its cluster's", n.ID, len(certificate.Certificate))
					}
					_ = conn.Close()
				}
			}
		}
	}

	// Whole nodes, which want to join.
	for name, secret := range map[string][]byte{"without": nil, "foreign": bytes.Repeat([]byte{'9'}, 32)} {
		s := emptyCluster(t).add(c.Nodes[0].Bin, name)
		s.AddFlags("--join", c.Nodes[0].GossipAddr)
		if secret != nil {
			s.AddFlags("--cluster-secret", base64.StdEncoding.EncodeToString(secret))
		}
		c.must(s.Start())
		reasons := map[*node]string{s: "encrypts, and this one has no cluster-secret", c.Nodes[0]: "does not encrypt"}
		if secret != nil {
			reasons = map[*node]string{s: "has another cluster-secret", c.Nodes[0]: "has another cluster-secret"}
		}
		for n, why := range reasons { // afterwards the new node listens on its ports
			c.await(20*time.Second, n.ID+" to log why "+name+" is rejected", func(context.Context) error {
				if !strings.Contains(n.Output(), "no gossip with a node: the other node "+why) {
					return errors.New("it does not")
				}
				return nil
			})
		}
		// A member that invites the node must not reach it either.
		err = c.sett("join", "--id", name, "--raft-addr", s.RaftAddr, "--http-addr", s.HTTPAddr, "--timeout", "3s")
		if err == nil {
			t.Errorf("the node %s was taken in", name)
		}
		if blackbox.Ready(c.context(), s.URL) == nil {
			t.Errorf("the node %s is ready", name)
		}
	}

	after := c.awaitEqual(20 * time.Second)
	if after.Digest != before.Digest || fmt.Sprint(c.serverIDs()) != fmt.Sprint(servers) {
		t.Errorf("the cluster was changed: %+v, %+v", before.Digest, after.Digest)
	}
	c.mustRun()
	for _, n := range c.Nodes {
		if lines := strings.Count(n.Output(), "refused a connection to raft-addr"); lines == 0 || lines > 20 {
			t.Errorf("%s tells of it in %d lines", n.ID, lines)
		}
		if kb := memory(t, n); kb > 400<<10 {
			t.Errorf("%s uses %d KiB", n.ID, kb)
		}
	}
}

// send opens a connection and sends b. The other side may reject all of it.
func send(t *testing.T, network, addr string, b []byte) {
	t.Helper()
	conn, err := net.DialTimeout(network, addr, 5*time.Second)
	must(t, err)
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
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	must(t, err)
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	_, err = fmt.Sscan(rest, &kb)
	must(t, err)
	return kb
}

// The traffic between the nodes shows the values of clients only without a secret.
func TestTrafficBetweenNodesIsEncrypted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, secret := range []bool{false, true} {
		t.Run(fmt.Sprintf("secret=%v", secret), func(t *testing.T) {
			t.Parallel()
			marker := []byte("a marker that nobody else writes")
			var mu sync.Mutex
			found := false
			c := emptyCluster(t)
			if secret {
				c.secrets('1')
			}
			for _, id := range threeIDs {
				n := c.add(mustBinary(t), id)
				// The others reach this node through a proxy, which looks at all bytes.
				n.AddFlags("--raft-advertise", proxy(t, n.RaftAddr, func(b []byte) {
					mu.Lock()
					defer mu.Unlock()
					found = found || bytes.Contains(b, marker)
				}))
			}
			c.start()
			for _, n := range c.Nodes {
				c.send(http.MethodPut, n.URL+"/v1/kv/written", string(marker))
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
	must(t, err)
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
