package guides

import (
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

const productionPage = "production.md"

var (
	hosts     = []string{"host1", "host2", "host3"}
	endpoints = []string{"https://host1:8080", "https://host2:8080", "https://host3:8080"}
)

// production is the cluster of the guide.
type production struct{ world }

// sumOfData prints a hash of the keys and values, without those of the loads that run across a restore.
const sumOfData = `sett export | grep -v shop/late- | jq -c 'select(.key) | [.key, .value, .value_base64]' | sha256sum`

func TestFromNothingToProductionAndThroughItsLife(t *testing.T) {
	inWorld(t, []string{"curl", "jq", "python3", "node", "etcdctl", "chromium", "certutil"}, func(w world) {
		p := production{w}
		p.sh("new-host " + strings.Join(hosts, " "))
		defer p.pollWithoutToken(hosts)()
		p.setUp()
		p.underLoad("machine", p.replaceMachine)
		p.underLoad("secret", p.changeSecret)
		p.rollingRestore()
		p.loseAllDisks()
	})
}

func (p production) setUp() {
	out := p.follow(productionPage, "Set up three hosts")
	curl := regexp.MustCompile(`curl .*`).FindString(out)
	p.prints("status 200", curl+` -w 'status %{http_code}'`)
	// The disks of these hosts are in memory.
	p.await(`sett status -o json | jq -e 'length == 3 and all([.findings[].code] == ["unsafe-file-system"])'`)
	p.prints("https://host1:8080,https://host2:8080,https://host3:8080", "sett init host1 --cluster-secret-file secret")
	p.sh("cp .config/sett/default/ca.pem first.pem; sett put shop/greeting hello")
	p.ordinaryClients("first.pem")
	colleague := p.blocks(productionPage, "Add an administrator")
	p.prints("ada", colleague[0]+"export XDG_CONFIG_HOME=$PWD/ada\n"+colleague[1]+"sett whoami")
	p.sh(`sett settings set preferred-leaders host2 && sett settings set preferred-leaders none
		sett settings get -o json | jq -e '.preferred_leaders == null'`)

	// The load reads its authorities only once, so it gets that of the next secret now.
	p.sh(`sett secret new --file secret.new
		sett secret authority secret.new >second.pem
		cat first.pem second.pem >both.pem`)
	p.t.Setenv("SETT_CACERT", home+"/both.pem")
	p.t.Setenv("SETT_TOKEN", p.sh("cat shop.token"))
}

// underLoad calls do while the application writes, and then checks those writes.
func (p production) underLoad(name string, do func()) {
	l := blackbox.NewLedger(nil)
	stop := p.load(name, l)
	defer stop()
	check.Must(p.t, blackbox.AwaitAcked(p.ctx, l, 20))
	do()
	check.Must(p.t, blackbox.AwaitAcked(p.ctx, l, l.Counts().Acked+20))
	stop()
	check.Must(p.t, blackbox.Judge(p.ctx, endpoints, l))
}

func (p production) load(name string, l *blackbox.Ledger) (stop func()) {
	return blackbox.Load{Endpoints: endpoints, Ledger: l, Prefix: "shop/" + name, Rate: 50}.Start(p.ctx)
}

func (p production) replaceMachine() {
	// A context on a host must not make its checks ask another node, nor stop the change of the secret.
	p.sh("for host in host2 host3; do ssh $host sett init host1 --cluster-secret-file /etc/sett/secret; done")
	p.fails("host3:8080", "ssh host3 'systemctl stop sett; sett health'")
	// Once the nodes know that the name leads to a new machine, that gets a row of its own.
	p.sh("if sett status -o json >status.json; then exit 1; fi; jq -e 'length == 3' status.json")
	p.sh("new-host host3")
	p.follow(productionPage, "Replace a machine")
	p.prints("3 of 3 voters", "sett health --cluster")
}

func (p production) changeSecret() {
	steps := p.blocks(productionPage, "Change the secret")
	p.sh(steps[0] + steps[1])
	p.ordinaryClients("first.pem")
	p.prints("hello", curlGreeting+"second.pem")
	p.sh("cp .config/sett/default/token old.token")
	p.sh(steps[0] + steps[2])
	p.fails("revoked", "sett whoami --token-file old.token")
	p.prints("init-", "sett whoami --context default")
	p.prints("hello", curlGreeting+"second.pem")
	p.fails("certificate", curlGreeting+"first.pem")
	p.prints("hello", "sett get shop/greeting")
}

// rollingRestore begins its load after the restore, which discards earlier writes, and before the first disk.
func (p production) rollingRestore() {
	saved := p.sh(sumOfData)
	p.sh(`sett snapshot rolling snapshots
		sett put shop/greeting spoilt
		cat >replace <<'EOF'
touch restored
` + p.blocks("rolling.md", "How a node gets its empty disk")[0] + "EOF")
	done := make(chan error, 1)
	go func() {
		_, err := p.try(`trap 'touch restored' EXIT; sett snapshot rolling-restore snapshots --yes --replace 'sh replace'`)
		done <- err
	}()
	p.await("test -e restored")
	p.underLoad("late-rolling", func() { check.Must(p.t, <-done) })
	p.prints(saved, sumOfData)
}

func (p production) loseAllDisks() {
	saved := p.sh(sumOfData)
	lost := blackbox.NewLedger(nil)
	stop := p.load("late-lost", lost)
	defer stop()
	check.Must(p.t, blackbox.AwaitAcked(p.ctx, lost, 20))
	p.sh("sett backup --now")
	p.sh(`for host in host1 host2 host3; do ssh $host systemctl kill --signal KILL sett; done`)
	stop()

	waiting := blackbox.NewLedger(nil)
	stop = p.load("waiting", waiting)
	defer stop()
	for _, host := range hosts {
		p.sh("ssh " + host + " 'find /var/lib/sett -mindepth 1 -delete && systemctl start sett'")
	}
	for _, endpoint := range endpoints {
		p.await("curl -sS --cacert second.pem '" + endpoint + "/readyz?verbose' | grep 'sett init'")
	}
	p.fails("sett init", "sett get shop/greeting --timeout 3s")
	steps := p.blocks(productionPage, "If all disks are lost")
	form, restore, _ := strings.Cut(steps[0], "\n")
	p.sh(form)
	p.fails("401", curlGreeting+"second.pem")
	stop()
	if c := waiting.Counts(); c.Acked > 0 || c.NotApplied == 0 {
		p.t.Errorf("the application's writes before the restore: %v", c)
	}
	p.sh(restore)
	p.prints(saved, sumOfData)
	p.underLoad("restored", func() { p.prints("hello", curlGreeting+"second.pem") })
	p.prints("hello", "sett get shop/greeting")
}

func TestHostsThatHaveStartedAloneAreNoCluster(t *testing.T) {
	inWorld(t, nil, func(w world) {
		w.sh(`new-host host1 host2 host3
			for host in host1 host2 host3; do
				ssh $host 'echo bootstrap-expect: 1 >/etc/sett/sett.yml; systemctl start sett
					until sett health; do sleep 0.1; done; systemctl stop sett'
			done`)
		steps := w.blocks(productionPage, "Set up three hosts")
		w.sh(steps[0] + steps[1])
		w.await("grep -q several-clusters /run/hosts/host1.log")
		w.fails("leads to another cluster", steps[2])
	})
}
