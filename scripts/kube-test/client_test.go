//go:build kube

package kubetest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// client calls an API server or Sett. It sends each request once, on a new connection.
type client struct {
	url, hostHeader, token string
	tls                    *tls.Config
}

func clientTLS(t *testing.T, authority, certificate, key []byte) *tls.Config {
	pair, err := tls.X509KeyPair(certificate, key)
	must(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config
}

// api returns the administrator's client of the host's API server.
func (h host) api() client {
	field := func(name string) []byte {
		pem, err := h.try("sed -n 's/.*" + name + "-data: //p' $KUBECONFIG | base64 -d")
		must(h.t, err)
		return []byte(pem)
	}
	config := clientTLS(h.t, field("certificate-authority"), field("client-certificate"), field("client-key"))
	return client{url: "https://" + h.address() + ":6443", tls: config}
}

// do returns the body of the response. A status other than 2xx is an error that begins with the status.
func (c client) do(method, path, body string) ([]byte, error) {
	req, err := http.NewRequest(method, c.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Host = c.hostHeader
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	transport := &http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}
	resp, err := (&http.Client{Timeout: 15 * time.Second, Transport: transport}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	}
	return text, err
}

// get waits until a GET succeeds, and decodes the response.
func get[T any](t *testing.T, c client, path string) T {
	t.Helper()
	var v T
	await(t, c.url+path, func() error {
		text, err := c.do(http.MethodGet, path, "")
		if err == nil {
			must(t, json.Unmarshal(text, &v))
		}
		return err
	})
	return v
}

// object has the fields that the tests read of Kubernetes' objects.
type object struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Generation                   int
		Labels                       map[string]string
	}
	Data   map[string][]byte
	Spec   struct{ ClusterIP string }
	Status struct {
		PodIP, UpdateRevision string
		ObservedGeneration    int
		ContainerStatuses     []struct {
			Ready        bool
			RestartCount int
		}
	}
}

// list returns the objects at a path by their names.
func list(t *testing.T, api client, path string) map[string]object {
	t.Helper()
	all := map[string]object{}
	for _, o := range get[struct{ Items []object }](t, api, path).Items {
		all[o.Metadata.Name] = o
	}
	return all
}

// writer writes new keys, and remembers the acknowledged ones.
type writer struct {
	mu           sync.Mutex
	acknowledged []string
	failed       int
}

// during calls put again and again while work runs. A write must succeed before the work, and one after it.
func (w *writer) during(t *testing.T, put func(key string) error, work func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	write := func() error { return w.write(put) }
	await(t, "a write", write)
	wg.Go(func() {
		for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
			_ = write() // a write may fail, but must not be lost
		}
	})
	work()
	await(t, "a write", write)
}

func (w *writer) write(put func(key string) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	key := fmt.Sprint("write-", time.Now().UnixNano())
	if err := put(key); err != nil {
		w.failed++
		return err
	}
	w.acknowledged = append(w.acknowledged, key)
	return nil
}

// expectAllIn fails the test unless stored has every key that was ever acknowledged.
func (w *writer) expectAllIn(t *testing.T, stored []string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	lost := slices.DeleteFunc(slices.Clone(w.acknowledged), func(key string) bool { return slices.Contains(stored, key) })
	t.Logf("so far %d writes were acknowledged and %d failed; %d are lost", len(w.acknowledged), w.failed, len(lost))
	if len(lost) > 0 {
		t.Fatal("the first lost write is", lost[0])
	}
}
