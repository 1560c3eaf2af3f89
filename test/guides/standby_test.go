package guides

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

const (
	standbyPage = "standby.md"
	proxy       = "https://127.0.0.1:18080"
	writers     = 4
)

// sites has the clusters of the guide to a second site.
type sites struct{ world }

func TestLostSiteComesHomeWithAllWrites(t *testing.T) {
	inWorld(t, []string{"haproxy", "jq"}, func(w world) {
		s := sites{w}
		s.setUp(3)
		s.startProxy()
		s.sh("sett put hello world --context east")
		app := s.startApplication()
		defer app.stop()
		for _, step := range s.blocks(standbyPage, "Switch") {
			app.awaitWrites()
			s.sh(step)
		}
		s.sh("for key in both changed deleted; do sett put $key old --context east; done")
		s.await("sett get deleted --consistency stale --context west")
		s.drill()

		s.routeToWest("add")
		app.awaitWrites()
		s.sh("export SETT_CONTEXT=east; sett put both east; sett put changed east; sett del deleted")
		s.loseEast()
		if len(app.missingAt("west")) == 0 {
			t.Fatal("west has all writes, so the merge has nothing to prove")
		}
		s.sh("sett put both west --context west")
		app.awaitWrites()

		s.routeToWest("del")
		s.at("east", "systemctl start sett")
		steps := s.blocks(standbyPage, "The way home")
		steps[1] = strings.TrimSpace(steps[1]) + " || [ $? = 4 ]" // the reader has seen the conflict, and goes on
		out := s.sh("exec 2>&1\n" + strings.Join(steps, "\n"))
		app.awaitWrites()
		app.stop()
		if got := regexp.MustCompile(`(?m)^conflict .*`).FindAllString(out, -1); fmt.Sprint(got) != "[conflict  both]" {
			t.Errorf("the conflicts are %q, want only the key both:\n%s", got, out)
		}
		s.sh("sett put last v --context east")
		s.await("sett get last --consistency stale --context west")
		for _, site := range []string{"east", "west"} {
			if lost := app.missingAt(site); len(lost) > 0 {
				t.Errorf("%s lacks %d acknowledged writes: %q", site, len(lost), lost)
			}
			s.prints("west", "sett get both --consistency stale --context "+site)
			s.prints("east", "sett get changed --consistency stale --context "+site)
			s.prints("exit 3", "sett get deleted --consistency stale --context "+site+" || echo exit $?")
			s.await("sett standby status --context " + site)
		}
	})
}

func TestSecretLetsTheOperatorIntoAFencedSite(t *testing.T) {
	inWorld(t, []string{"jq"}, func(w world) {
		s := sites{w}
		s.setUp(1)
		s.sh("sett put hello world --context east")
		s.await("sett get hello --consistency stale --context west")
		fence := func() {
			s.loseEast()
			s.at("east", "systemctl start sett")
			s.await(`[ "$(sett standby status --context east -o raw)" = fenced ]`)
		}
		fence()
		s.sh("sett context delete east; rm -rf .config/sett/east")
		s.prints("made the administrator's token", "sett init east-1 --cluster-secret-file east.secret --context east")
		s.follow(standbyPage, "The way home")

		s.await("sett standby status --context west")
		fence()
		s.sh("sett auth recover --cluster-secret-file east.secret --store")
		s.prints("admin-standby", "sett whoami")
		s.at("west", "systemctl stop sett")
		s.sh("sett standby unfence --yes; sett put hello again")
	})
}

// setUp starts both sites with size hosts each, and lets west follow east.
func (s sites) setUp(size int) {
	s.start("east", size)
	s.start("west", size)
	s.follow(standbyPage, "Start both sites")
	s.follow(standbyPage, "Follow")
}

func (s sites) start(site string, size int) {
	s.sh(fmt.Sprintf(`site=%s
		seq -f $site-%%g %d >$site.hosts
		new-host $(cat $site.hosts)
		sett secret new --file $site.secret
		echo "secure: true" >sett.yml
		echo "cluster-secret-file: $site.secret" >>sett.yml
		[ %[2]d = 1 ] || echo "join: [$(paste -sd, $site.hosts)]" >>sett.yml`, site, size))
	s.at(site, fmt.Sprintf("cd %s && install -o sett -m 600 %s.secret sett.yml /etc/sett", home, site))
	s.at(site, "systemctl start sett")
}

// at runs a command on each host of a site.
func (s sites) at(site, command string) {
	s.t.Helper()
	s.sh(fmt.Sprintf("for host in $(cat %s.hosts); do ssh $host '%s'; done", site, command))
}

// routeToWest adds or deletes routes that cut the line between the sites. The proxy still reaches both.
func (s sites) routeToWest(verb string) {
	for addr := range strings.FieldsSeq(s.sh(`awk '/ west-/ {print $1}' /etc/hosts`)) {
		s.at("east", "ip route "+verb+" blackhole "+addr)
	}
}

func (s sites) loseEast() {
	s.at("east", "systemctl kill --signal KILL sett")
	s.follow(standbyPage, "If a site is lost")
}

func (s sites) startProxy() {
	const heading = "Lead clients to the right site"
	s.sh("install -D sites.pem /etc/haproxy/sites.pem\n" +
		"cat >haproxy.cfg <<'EOF'\n" + s.blocksIn("haproxy", standbyPage, heading)[0] + "EOF\n" +
		"haproxy -D -n 500 -f haproxy.cfg >/run/hosts/haproxy.log 2>&1")
}

// drill checks that the drill's cluster has the data and takes writes, and that both sites keep their roles.
func (s sites) drill() {
	s.start("drill", 1)
	s.follow(standbyPage, "Drill")
	s.prints("world", "sett get hello --context drill")
	s.sh("sett put hello drill --context drill; sett put drilled v")
	s.await("sett get drilled --consistency stale --context west")
	s.prints("world", "sett get hello --consistency stale --context west")
	s.at("drill", "systemctl stop sett")
}

// application puts new keys through the proxy, each with its name as the value. A blackbox.Load does not fit, because
// it demands that no write is ever missing.
type application struct {
	world
	stop  func()
	mu    sync.Mutex
	acked []string
}

func (s sites) startApplication() *application {
	token := s.sh(`export SETT_CONTEXT=east
		sett policy put shop --allow shop/=write >&2
		sett token create shop --policy shop`)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM([]byte(s.sh("cat sites.pem")))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, MaxIdleConnsPerHost: writers}}
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	a := &application{world: s.world, stop: func() { cancel(); wg.Wait() }}
	for writer := range writers {
		wg.Go(func() { a.write(ctx, client, writer, token) })
	}
	return a
}

func (a *application) write(ctx context.Context, client *http.Client, writer int, token string) {
	header := blackbox.Header("Authorization", "Bearer "+token)
	defer client.CloseIdleConnections()
	for n := 0; wait.For(ctx, 80*time.Millisecond); n++ {
		key := fmt.Sprintf("shop/%d/%d", writer, n)
		put := blackbox.Request{Method: http.MethodPut, Path: "/v1/kv/" + key, Header: header, Body: key}
		if r, err := put.Send(ctx, client, proxy); err == nil && r.OK() {
			a.mu.Lock()
			a.acked = append(a.acked, key)
			a.mu.Unlock()
		}
	}
}

func (a *application) acknowledged() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.acked)
}

func (a *application) awaitWrites() {
	a.t.Helper()
	want := len(a.acknowledged()) + 20
	check.Must(a.t, blackbox.Await(a.ctx, "writes through the proxy", func(context.Context) error {
		if got := len(a.acknowledged()); got < want {
			return fmt.Errorf("%d of %d are acknowledged", got, want)
		}
		return nil
	}))
}

// missingAt returns the acknowledged keys that a site lacks, or has with another value.
func (a *application) missingAt(site string) []string {
	acked := a.acknowledged()
	have := strings.Fields(a.sh("sett export --consistency stale --context " + site +
		" | jq -r 'select(.key and .key == .value).key'"))
	return slices.DeleteFunc(acked, func(key string) bool { return slices.Contains(have, key) })
}
