package guides

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/procs"
)

const syncPage = "sync.md"

// commit defines a shell function that commits the configuration with a number. The first file that nginx reads defines
// a variable with that number in its name, and the last file uses it. So nginx logs an error whenever it reads files of
// two commits. slow.conf, between them, takes longer to read than a commit takes to arrive.
const commit = `commit() {
	echo "map \$host \$commit_$1 { default $1; }" >conf/a.conf
	echo "server { listen 127.0.0.1:8000; return 200 \"commit \$commit_$1.\"; }" >conf/z.conf
	git add conf
	git -c user.name=test -c user.email=test@example.com commit --quiet --message "$1"
}
`

func TestConfigurationFromGitToNginx(t *testing.T) {
	inWorld(t, []string{"nginx", "git", "curl", "pgrep"}, func(w world) {
		publish, follow := w.blocks(syncPage, "Publish")[0], w.blocks(syncPage, "Follow")[0]
		if n := len(regexp.MustCompile(`(?m)^\S`).FindAllString(publish+follow, -1)); n > 5 {
			t.Errorf("the guide has %d commands, want at most 5", n)
		}
		push := regexp.MustCompile(`sett sync .*`).FindString(publish) + " --timeout 3m"
		w.sh("new-host " + strings.Join(hosts, " "))
		w.follow(productionPage, "Set up three hosts")
		w.sh(commit + `sett secret authority secret >ca.pem
			rm -f /etc/nginx/sites-enabled/* /etc/nginx/conf.d/* /var/log/nginx/error.log
			nginx
			git init --quiet
			mkdir conf
			seq -f '# %g' 20000 >conf/padding
			seq -f 'include /etc/nginx/sett/padding; # %g' 100 >conf/slow.conf
			commit 0
			` + publish)

		cmd := procs.Command("bash", "-ec", follow)
		cmd.Dir = home
		cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME=/run/none", "SETT_TIMEOUT=3m") // a host has no administrator's login
		follower := procs.Spawn(t, cmd)
		serves := func(n int) { w.await(fmt.Sprintf("curl -sS 127.0.0.1:8000 | grep -F 'commit %d.'", n)) }
		commits := func(first, last int) {
			w.sh(fmt.Sprintf("%sfor n in $(seq %d %d); do commit $n; %s; done", commit, first, last, push))
		}
		serves(0)
		commits(1, 99)
		// The follower watches at its first endpoint. The kill falls among the next commits.
		w.await("sett transfer-leader host1")
		killer := procs.Spawn(t, procs.Command("bash", "-c", `
			until grep -q 'default 1[1-9][0-9]' `+home+`/conf/a.conf; do sleep 0.05; done
			ssh host1 systemctl kill --signal KILL sett`))
		commits(100, 190)
		if err := killer.Wait(); err != nil {
			t.Fatal(err)
		}
		commits(191, 200)
		serves(200)
		w.sh("diff -r conf /etc/nginx/sett/")
		if log := w.sh("cat /var/log/nginx/error.log") + follower.Output(); strings.Contains(log, "[emerg]") ||
			strings.Contains(log, "the command failed") {
			t.Fatalf("nginx has read files of two commits, or a reload has failed:\n%s", log)
		}
		t.Logf("nginx was reloaded %d times", strings.Count(follower.Output(), "files of revision"))

		broken := w.sh("echo nonsense >conf/broken.conf; " + push + " -o raw")
		check.Must(t, blackbox.Await(w.ctx, "the report of the failed reload", func(context.Context) error {
			if out := follower.Output(); !strings.Contains(out, "the command failed at revision "+broken) {
				return errors.New(out)
			}
			return nil
		}))
		serves(200)
		w.sh("sett undo --timeout 3m --yes " + broken)
		w.await("test ! -e /etc/nginx/sett/broken.conf")
		w.sh("rm conf/broken.conf")
		commits(201, 201)
		serves(201)
	})
}
