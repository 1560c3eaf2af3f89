package guides

import (
	"context"
	"crypto/tls"
	"net/http"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
)

// curlGreeting needs the name of the authority's file at its end.
const curlGreeting = `curl -sSf -H "Authorization: Bearer $(cat shop.token)" https://host1:8080/v1/kv/shop/greeting \
	--cacert `

// ordinaryClients checks that programs connect if they trust the file ca, and only then.
func (w world) ordinaryClients(ca string) {
	w.t.Helper()
	w.prints("hello", curlGreeting+ca)
	w.prints("hello", `python3 -c '
import ssl, sys, urllib.request as r
c = ssl.create_default_context(cafile=sys.argv[1])
c.verify_flags |= ssl.VERIFY_X509_STRICT
login = {"Authorization": "Bearer " + open("shop.token").read().strip()}
print(r.urlopen(r.Request("https://host2:8080/v1/kv/shop/greeting", headers=login), context=c).read())' `+ca)
	const node = ` node -e '
const headers = {Authorization: "Bearer " + fs.readFileSync("shop.token", "utf8").trim()};
https.get("https://host3:8080/v1/kv/shop/greeting", {headers}, r => r.pipe(process.stdout))'`
	w.prints("hello", "NODE_EXTRA_CA_CERTS="+ca+node)
	w.fails("certificate", "NODE_EXTRA_CA_CERTS="+node)
	const etcdctl = `ETCDCTL_API=3 etcdctl --dial-timeout 1m --command-timeout 1m --endpoints https://host1:2379 \
		get shop/greeting --cacert `
	w.prints("hello", etcdctl+ca+` --user "shop:$(cat shop.token)"`)
	w.fails("user name is empty", etcdctl+ca)
	w.prints("<title>Sett", `export HOME=$(mktemp -d -p /run)
		mkdir -p ~/.pki/nssdb
		certutil -d sql:$HOME/.pki/nssdb -N --empty-password
		certutil -d sql:$HOME/.pki/nssdb -A -n sett -t C,, -i `+ca+`
		chromium --headless --no-sandbox --disable-gpu --disable-background-networking \
			--dump-dom https://host2:8080/console/`)
}

// pollWithoutToken tries to read and write at all ports for clients, until stop is called. No try may succeed.
func (w world) pollWithoutToken(hosts []string) (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	trusting := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := &http.Client{Transport: trusting, Timeout: time.Second}
	var polls sync.WaitGroup
	poll := func(addr string, r blackbox.Request) {
		rejected := false
		for i := 0; wait.For(ctx, 50*time.Millisecond); i++ {
			scheme := "https://"
			if i%10 == 0 {
				scheme = "http://"
			}
			a, err := r.Send(ctx, client, scheme+addr)
			if err == nil && (a.OK() || a.Status == http.StatusNotFound) {
				w.t.Errorf("without a token, %s %s%s%s gives %v", r.Method, scheme, addr, r.Path, a)
				return
			}
			rejected = rejected || a.Status == http.StatusUnauthorized || a.Has("user name is empty")
		}
		if !rejected {
			w.t.Errorf("%s%s has never asked for a token", addr, r.Path)
		}
	}
	for _, host := range hosts {
		for port, requests := range map[string][]blackbox.Request{
			":8080": {
				{Method: http.MethodGet, Path: "/v1/kv/shop/greeting?consistency=stale"},
				{Method: http.MethodPut, Path: "/v1/kv/stranger"},
			},
			":2379": {
				{Method: http.MethodPost, Path: "/v3/kv/range", Body: `{"key":"YQ==","serializable":true}`},
				{Method: http.MethodPost, Path: "/v3/kv/put", Body: `{"key":"YQ=="}`},
			},
		} {
			for _, r := range requests {
				polls.Go(func() { poll(host+port, r) })
			}
		}
	}
	return func() {
		cancel()
		polls.Wait()
	}
}
