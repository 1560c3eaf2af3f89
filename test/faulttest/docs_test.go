package faulttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// example is a command of the documentation with the documented output.
type example struct {
	place   string // the file and the line
	command string
	output  []string
}

// goesOn reports whether a command continues on the next line: after a |, after a \, or within quotes.
func goesOn(command string) bool {
	return strings.HasSuffix(command, "|") || strings.HasSuffix(command, "\\") || strings.Count(command, "'")%2 == 1
}

// examples parses the console blocks of a page.
func examples(t *testing.T, path string) (list []example) {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	in, more := false, false
	// The nodes of this package are named n1 to n3, those of sett dev node1 to node3.
	text := regexp.MustCompile(`\bnode([1-3])\b`).ReplaceAllString(string(b), "n$1")
	for i, line := range strings.Split(text, "\n") {
		switch {
		case line == "```console":
			in = true
		case line == "```":
			in = false
		case !in:
		case more:
			list[len(list)-1].command += "\n" + line
			more = goesOn(list[len(list)-1].command)
		case strings.HasPrefix(line, "$ "):
			list = append(list, example{place: fmt.Sprint(filepath.Base(path), ":", i+1), command: line[2:]})
			more = goesOn(line)
		case len(list) == 0:
			t.Fatalf("%s:%d: output without a command", path, i+1)
		default:
			list[len(list)-1].output = append(list[len(list)-1].output, line)
		}
	}
	return list
}

// pattern returns the pattern of the documented output. An … matches any text within a line, and a line with only …
// matches any lines.
func pattern(output []string) *regexp.Regexp {
	var b strings.Builder
	b.WriteString(`\A`)
	for _, line := range output {
		if strings.TrimSpace(line) == "…" {
			b.WriteString(`(?:.*\n)*?`)
			continue
		}
		parts := strings.Split(line, "…")
		for i := range parts {
			parts[i] = regexp.QuoteMeta(parts[i])
		}
		b.WriteString(strings.Join(parts, ".*") + `\n`)
	}
	b.WriteString(`\n*\z`)
	return regexp.MustCompile(b.String())
}

// TestAPIExamples runs the commands of docs/reference/api.md on a new cluster, in order and in one shell. Each must
// print the documented output.
func TestAPIExamples(t *testing.T) {
	long.Test(t)
	t.Parallel()
	checkPage(t, "reference/api.md", 30, func() []string { return newClusterOf(t, mustBinary(t)).URLs() })
}

// TestRESTGuide does the same for docs/use/rest.md.
func TestRESTGuide(t *testing.T) {
	long.Test(t)
	t.Parallel()
	checkPage(t, "use/rest.md", 10, func() []string { return startDev(t) })
}

// TestTutorial does the same for docs/use/tutorial.md, on the cluster of sett dev.
func TestTutorial(t *testing.T) {
	long.Test(t)
	t.Parallel()
	checkPage(t, "use/tutorial.md", 23, func() []string { return startDev(t) })
}

// TestReadme does the same for README.md. scripts/compose-smoke.sh runs its commands for Docker Compose.
func TestReadme(t *testing.T) {
	long.Test(t)
	t.Parallel()
	checkPage(t, "../README.md", 10, func() []string { return startDev(t) })
}

// startDev runs sett dev. It returns the URLs of its three nodes, and a free one for a fourth node.
func startDev(t *testing.T) (urls []string) {
	dev := procs.Spawn(t, procs.Command(mustBinary(t), "dev", "--http-base", "0", "--data-dir", t.TempDir()))
	t.Cleanup(func() { _ = dev.Stop() }) // it waits for its nodes
	emptyCluster(t).await(time.Minute, "sett dev", func(context.Context) error {
		if out := dev.Output(); !strings.Contains(out, "Ctrl-C") {
			return errors.New(out)
		}
		return nil
	})
	for _, m := range regexp.MustCompile(`node\d  (http://\S+)`).FindAllStringSubmatch(dev.Output(), 3) {
		urls = append(urls, m[1])
	}
	return append(urls, "http://"+procs.Addrs(t, 1)[0])
}

// checkPage runs the examples of a page, which has at least so many. start returns the URLs of a new cluster.
func checkPage(t *testing.T, page string, least int, start func() []string) {
	program(t, "bash")
	program(t, "curl")
	list := examples(t, filepath.Join("..", "..", "docs", page))
	if len(list) < least {
		t.Fatalf("only %d examples were found", len(list))
	}
	for attempt := 1; ; attempt++ {
		problems, disturbed := runExamples(t, list, start())
		if len(problems) == 0 {
			break
		}
		if !disturbed || attempt == 3 {
			t.Fatal(strings.Join(problems, "\n"))
		}
		t.Logf("starting again after %s", problems[0])
	}
	t.Logf("%d examples ran", len(list))
}

// runExamples runs the examples on a new cluster and returns how they differ from the page. disturbed is true if a pause of
// the machine can explain the first difference: the example has a time limit, or the cluster was unavailable.
func runExamples(t *testing.T, list []example, urls []string) (problems []string, disturbed bool) {
	t.Helper()
	unavailable := regexp.MustCompile(`"code":"(no-leader|not-ready|timeout|outcome-unknown)"`)
	const mark = "--- end of example"
	var script strings.Builder
	// curl's progress meter is off, because the output goes to a pipe here. The nodes use TLS, with which curl would speak HTTP/2.
	script.WriteString("curl() { command curl -s --http1.1 --cacert \"$SETT_CACERT\" \"$@\"; }\n")
	for _, e := range list {
		fmt.Fprintf(&script, "%s\necho \"%s $?\"\n", e.command, mark)
		if strings.Contains(e.command, "sett serve") && strings.HasSuffix(e.command, "&") {
			// A reader takes longer to type the next command than the fourth node takes to listen.
			script.WriteString("until curl -o /dev/null http://127.0.0.1:8083/healthz || ! kill -0 $!; do sleep 0.1; done\n")
		}
	}
	text := script.String()
	for i, url := range urls {
		text = strings.ReplaceAll(text, fmt.Sprintf("http://127.0.0.1:%d", 8080+i), url)
		text = strings.ReplaceAll(text, fmt.Sprintf(" 127.0.0.1:%d", 8080+i), " "+path.Base(url))
	}
	cmd := procs.Command("bash", "-c", text)
	cmd.Env = append(cmd.Env, "SETT_CACERT="+os.Getenv("SETT_CACERT"), "SETT_ENDPOINTS="+urls[0], "SETT_TIMEOUT=1m",
		"SETT_DEFAULT_RAFT_ADDR=127.0.0.1:0", "SETT_DEFAULT_GOSSIP_ADDR=127.0.0.1:0",
		"XDG_CONFIG_HOME="+t.TempDir(), "PATH="+filepath.Dir(mustBinary(t))+":"+os.Getenv("PATH"))
	cmd.Dir = t.TempDir()        // an example writes a file
	shell := procs.Spawn(t, cmd) // its end also ends the nodes that the examples start
	defer time.AfterFunc(5*time.Minute, shell.Kill).Stop()
	if err := shell.Wait(); err != nil {
		t.Logf("bash: %v", err)
	}
	out := shell.Output()
	end := regexp.MustCompile(mark + ` ([0-9]+)\n`)
	text = strings.ReplaceAll(out, "\r", "")
	got, ends := end.Split(text, -1), end.FindAllStringSubmatch(text, -1)
	if len(got) != len(list)+1 {
		t.Fatalf("%d of %d examples ran:\n%s", len(got)-1, len(list), out)
	}
	for i, e := range list {
		limited := strings.Contains(e.command, "--max-time")
		if len(problems) == 0 {
			disturbed = limited || unavailable.MatchString(got[i])
		}
		// --max-time ends a watch with an exit status other than 0, which is expected.
		if ends[i][1] != "0" && !limited {
			problems = append(problems, fmt.Sprintf("%s: %s\nended with status %s", e.place, e.command, ends[i][1]))
		}
		if !pattern(e.output).MatchString(got[i]) {
			problems = append(problems, fmt.Sprintf("%s: %s\nprinted\n%s\nwant\n%s", e.place, e.command, got[i], strings.Join(e.output, "\n")))
		}
	}
	return problems, disturbed
}
