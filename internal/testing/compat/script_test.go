package compat

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// result is the effect of one call of a script.
type result struct {
	call  string
	ok    bool     // the status is 2xx, or the exit code 0
	rough bool     // the numbers in the output are measurements
	raw   string   // the body, or the standard output
	facts []string // all that is compared, such as "status 200" and "body.items.0.key "a""
}

// player runs a script of testdata/calls with one version. The README there describes the scripts.
type player struct {
	*cluster
	api     openAPI // of the release, so that both versions get the same variants
	dir     string  // the working directory of commands
	vars    map[string]string
	masks   []mask
	http    *http.Client
	results []result
}

// play runs a script against a new node of v.
func play(t *testing.T, v version, api openAPI, script string) []result {
	p := &player{cluster: newCluster(t, pathOf(t, v.binary), 0), api: api, dir: t.TempDir(), masks: slices.Clone(masks)}
	p.vars = map[string]string{"HOME": p.dir}
	p.http = &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	must(t, errors.Join(os.Symlink(p.client, p.dir+"/sett"), os.Mkdir(p.dir+"/target", 0o700)))
	p.vars["VERSION"] = strings.Fields(p.sett("version"))[1]
	before := "" // the call that prepares each variant
	for line := range strings.Lines(script) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "", "#":
		case "node":
			p.startNode(strings.Fields(p.expand(rest)))
		case "stop":
			p.stop(p.Nodes...)
		case "mask":
			p.masks = append(p.masks, mask{regexp.MustCompile(rest), "${1}…"})
		case "rough":
			r := p.call(rest)
			r.rough = true
			p.results = append(p.results, r)
		case "set":
			name, pattern, _ := strings.Cut(rest, " ")
			last := &p.results[len(p.results)-1]
			m := regexp.MustCompile(pattern).FindStringSubmatch(last.raw)
			if m == nil {
				t.Errorf("%s has no %s: %q", last.call, pattern, last.facts)
				continue
			}
			p.vars[name] = m[len(m)-1]
		case "await":
			must(t, blackbox.Await(p.ctx, rest, func(context.Context) error {
				if r := p.call(rest); !r.ok {
					return fmt.Errorf("%q", r.facts)
				}
				return nil
			}))
		case "each":
			before = rest
		case "vary":
			for _, variant := range p.variants(rest) {
				if before != "" {
					p.call(before)
				}
				p.results = append(p.results, p.call(variant))
			}
			before = ""
		default:
			p.results = append(p.results, p.call(strings.TrimSpace(line)))
		}
	}
	p.normalize()
	return p.results
}

// startNode starts one more node. It waits until the node is ready, unless that needs a call of the script.
func (p *player) startNode(flags []string) {
	m := p.Add(p.client, fmt.Sprint("n", len(p.Nodes)+1))
	m.Dir = filepath.Join(p.dir, m.ID)
	for name, addr := range map[string]string{
		"HTTP": m.HTTPAddr, "RAFT": m.RaftAddr, "GOSSIP": m.GossipAddr, "ETCD": m.EtcdAddr,
	} {
		p.vars[name+m.ID[1:]] = addr
	}
	must(p.t, m.Start(withEtcd(m, flags)...))
	if slices.Contains(flags, "--bootstrap-expect") {
		p.awaitReady([]*member{m})
		p.awaitSetting(m, `"max_revision_keys":`) // the last step of a new cluster
	}
}

func (p *player) expand(text string) string {
	return os.Expand(text, func(name string) string { return p.vars[name] })
}

// requestLine matches a request, with its method, its target, and its headers and body.
var requestLine = regexp.MustCompile(`^([A-Z]+) (\S+)(.*)`)

func (p *player) call(line string) (r result) {
	if m := requestLine.FindStringSubmatch(p.expand(line)); m != nil {
		r = p.send(m[1], m[2], strings.Split(m[3], " | ")[1:])
	} else {
		r = p.shell(line)
	}
	r.call = line
	return r
}

func (p *player) shell(line string) result {
	cmd := procs.Command("sh", "-c", line)
	cmd.Dir = p.dir
	cmd.Env = []string{"PATH=" + p.dir + ":" + os.Getenv("PATH"), "TZ=UTC", "SETT_TIMEOUT=1m"}
	if len(p.Nodes) > 0 {
		cmd.Env = append(cmd.Env, "SETT_ENDPOINTS="+p.Nodes[0].URL)
	}
	for name, value := range p.vars {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.WaitDelay = patience
	must(p.t, cmd.Start())
	defer context.AfterFunc(p.ctx, func() { cmd.Process.Kill() })()
	err := cmd.Wait()
	exit := []string{fmt.Sprint("exit ", cmd.ProcessState.ExitCode())}
	facts := slices.Concat(exit, factsOf("out", stdout.String()), factsOf("err", stderr.String()))
	return result{ok: err == nil, raw: stdout.String(), facts: facts}
}

var headerLine = regexp.MustCompile(`^([A-Z][\w-]+): ?(.*)`)

func (p *player) send(method, target string, parts []string) result {
	req := blackbox.Request{Method: method, Header: http.Header{}}
	if token := p.vars["SETT_TOKEN"]; token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	var until *string
	for _, part := range parts {
		if m := headerLine.FindStringSubmatch(part); m != nil {
			req.Header.Set(m[1], m[2])
		} else if end, ok := strings.CutPrefix(part, "until"); ok {
			until = new(strings.TrimSpace(end))
		} else if name, ok := strings.CutPrefix(part, "@"); ok {
			content, err := os.ReadFile(filepath.Join(p.dir, name))
			must(p.t, err)
			req.Body = string(content)
		} else {
			req.Body = strings.ReplaceAll(part, `\n`, "\n")
		}
	}
	if target[0] == '/' {
		target = p.Nodes[0].HTTPAddr + target
	}
	resp := p.open(req, "http://"+target)
	defer resp.Body.Close()
	r := result{ok: resp.StatusCode/100 == 2, facts: []string{fmt.Sprint("status ", resp.StatusCode)}}
	if until == nil || !r.ok {
		body, err := io.ReadAll(resp.Body)
		must(p.t, err)
		r.raw = string(body)
	} else {
		for lines := bufio.NewScanner(resp.Body); !strings.Contains(r.raw, *until) && lines.Scan(); {
			r.raw += lines.Text() + "\n"
		}
	}
	resp.Header.Del("Content-Length") // it depends on the masked parts, and net/http compares it with the body
	for _, name := range slices.Sorted(maps.Keys(resp.Header)) {
		r.facts = append(r.facts, name+": "+strings.Join(resp.Header[name], ", "))
	}
	r.facts = append(r.facts, factsOf("body", r.raw)...)
	return r
}

// open sends a request. It retries after 429, because the previous request may still hold a slot.
func (p *player) open(req blackbox.Request, url string) *http.Response {
	for attempt := 0; ; attempt++ {
		resp, err := req.Open(p.ctx, p.http, url)
		must(p.t, err)
		if resp.StatusCode != http.StatusTooManyRequests || attempt == 200 {
			return resp
		}
		resp.Body.Close()
		sleep.For(p.ctx, 50*time.Millisecond)
	}
}
