package rig

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// StartAPIServer starts program, which is kube-apiserver, on c. It returns its URL and an administrator's token, and does not
// wait until it serves.
func (c *Cluster) StartAPIServer(program string, flags ...string) (url, token string) {
	url, token, _ = StartAPIServer(c.t, program, c.Endpoints, flags...)
	return url, token
}

// StartAPIServer is [Cluster.StartAPIServer] for any endpoints of etcd's API. It also returns the process.
func StartAPIServer(t *testing.T, program string, endpoints []string, flags ...string) (url, token string, p *Process) {
	dir, host, token := t.TempDir(), Host(), rand.Text()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	Must(t, err)
	keyFile, tokenFile := filepath.Join(dir, "key"), filepath.Join(dir, "tokens")
	Must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600))
	Must(t, os.WriteFile(tokenFile, []byte(token+",admin,1,system:masters\n"), 0o600))
	p = Spawn(t, exec.Command(program, append(flags,
		"--etcd-servers", strings.Join(endpoints, ","), "--cert-dir", dir, "--bind-address", host, "--advertise-address", host,
		"--endpoint-reconciler-type", "none", "--token-auth-file", tokenFile, "--service-account-issuer", "https://"+host,
		"--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile)...))
	return "https://" + host + ":6443", token, p
}
