package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultnet"
)

func TestAdviceIsShownUnlessItIsSwitchedOff(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir(), "--ignore-advice", "few-voters,forms-new-cluster,unsafe-file-system")
	o.do("put k v")
	for _, line := range []string{"status", "health --cluster"} {
		o.run(line, exitDone, `only one\nsett: advice: .*set backup-target.* \[no-backup\]\n$`)
		o.run(line+" -o json", exitDone, `"findings":\[\{"code":"no-backup","gravity":"advice","message":[^}]*\}\]`)
	}
	o.run("health", exitDone, "^ready\n$")
	_, metrics := httpDo(t, "GET", "http://"+strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=")+"/metrics", "")
	for _, want := range []string{`"no-backup",gravity="advice"} 1`, `"few-voters",gravity="advice"} 0`} {
		if !strings.Contains(metrics, "sett_findings{code="+want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	o.run("serve --print-config --ignore-advice no-backups", exitUsage, "no-backups.*no-backup,")
	o.run("serve --print-config --ignore-advice disk-full", exitUsage, "only advice")
	o.run("serve --print-config --ignore-advice backup-weakened", exitDone, "backup-weakened")
}

func TestTargetOnTheDiskOfTheDataGetsAdvice(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir(), "--backup-target", t.TempDir())
	o.do("put k v")
	o.run("status", exitDone, `sett: advice: .*on the disk of its data.* \[backup-on-data-disk\]`)
}

func TestOnlyAnAdministratorLearnsWhichTokenEnds(t *testing.T) {
	t.Parallel()
	admin := newOperator(t, t.TempDir()).closed()
	admin.do("policy put watch --cluster debug", "status", "token create payroll --policy watch --ttl 1h")
	token := admin.run("token create other --policy watch -o raw", exitDone, `sett_\S+`)[0]
	other := operator{t, "", []string{admin.env[0], "SETT_TIMEOUT=1m", "SETT_TOKEN=" + token}}
	for _, line := range []string{"status", "status -o json", "health --cluster -o json"} {
		admin.run(line, exitDone, "payroll")
		if all := other.run(line, exitDone, "(?s).*token-ends.*")[0]; strings.Contains(all, "payroll") {
			t.Errorf("%s: %s", line, all)
		}
	}
}

// certificateUntil returns a file with a certificate for loopback and its key.
func certificateUntil(t *testing.T, end time.Time) string {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	check.Must(t, err)
	template := &x509.Certificate{NotAfter: end, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	check.Must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check.Must(t, err)
	file := filepath.Join(t.TempDir(), "all.pem")
	check.Must(t, os.WriteFile(file, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), 0o600))
	return file
}

func TestLocalHealthFailsOnAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	file := certificateUntil(t, time.Now().Add(-time.Hour))
	_, addr := serveNode(t, t.TempDir(), "--tls-cert", file, "--tls-key", file)
	operator{t, "", []string{"SETT_HTTP_ADDR=" + addr}}.run("health --live", 1, "expired")
	probes := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Node", "n1")
	}))
	defer probes.Close()
	own := operator{t, "", []string{
		"SETT_PROBE_ADDR=" + probes.Listener.Addr().String(), "SETT_TLS_CERT=" + file, // a flag may give the key
	}}
	own.run("health", 1, "tls-cert.*expired")
	own.run("health --live", 0, "live")
}

func TestStatusTellsThatCertificatesEnd(t *testing.T) {
	t.Parallel()
	file := certificateUntil(t, time.Now().Add(time.Hour))
	_, addr := serveNode(t, t.TempDir(), "--tls-cert", file, "--tls-key", file, "--tls-client-ca", file)
	o := operator{t, file, []string{"SETT_ENDPOINTS=https://" + addr}}
	o.await("status --cacert DIR --cert DIR --key DIR", `(?s)\[certificate-ends\].*\[client-ca-ends\]`)
}

func TestHealthNamesTheNodeThatItHasAsked(t *testing.T) {
	t.Parallel()
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1"}}.start(t)
	r := settAt(t, "health", n1, faultnet.DeadAddr(t))
	if r.code != exitDone || r.out != "ready\n" || !strings.Contains(r.stderr, "n1 at "+n1+" is ready; no other") {
		t.Errorf("%+v", r)
	}
}

func TestStatusFitsANarrowTerminal(t *testing.T) {
	t.Parallel()
	const columns = 50
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1"}}.start(t)
	code, screen := withTerminal(t, "", func(terminal *os.File) int {
		if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns}); err != nil {
			t.Error(err)
		}
		return (&app{out: terminal, err: terminal}).run(t.Context(), []string{"status", "--endpoints", n1})
	})
	header, _, _ := strings.Cut(string(screen), "\r")
	if code != exitDone || len(header) > columns || !strings.Contains(header, "HEALTH") {
		t.Errorf("exit code %d:\n%s", code, screen)
	}
}
