package faulttest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// backedUp is a cluster with a backup target.
type backedUp struct {
	*cluster
	env    []string
	source []string // the arguments that name the target and its key
}

func (c backedUp) try(args ...string) (string, error) {
	cmd := c.Command(c.Nodes[0].Bin, args...)
	cmd.Env = append(append(cmd.Env, c.env...), "SETT_CACERT="+os.Getenv("SETT_CACERT"), "SETT_TOKEN="+c.admin)
	return procs.Output(c.t.Context(), cmd)
}

func (c backedUp) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	c.must(err)
	return out
}

// onTarget returns the arguments of a command that reads the target.
func (c backedUp) onTarget(args ...string) []string { return append(args, c.source...) }

var revisions = regexp.MustCompile(`"\w*revision":\d+`)

// content returns a hash of all keys, values and versions.
func (c backedUp) content(args ...string) string {
	lines := revisions.ReplaceAllString(c.run(append([]string{"ls", "-o", "json"}, args...)...), "")
	return fmt.Sprintf("%d keys, %x", strings.Count(lines, `"key"`), sha256.Sum256([]byte(lines)))
}

func (c backedUp) setup() string {
	return c.run("token", "list") + c.run("policy", "get", "tests") + c.run("quota", "list") + c.run("settings", "get")
}

// awaitSaved waits until the target has the cluster's current revision.
func (c backedUp) awaitSaved() {
	want, err := strconv.Atoi(strings.TrimSpace(c.run("put", "mark", "x", "-o", "raw")))
	c.must(err)
	c.await(time.Minute, "the target to have a write", func(context.Context) error {
		out, err := c.try(c.onTarget("snapshot", "verify", "-o", "raw")...)
		if got, _ := strconv.Atoi(strings.TrimSpace(out)); got < want {
			return errors.Join(fmt.Errorf("it has revision %d, want %d", got, want), err)
		}
		return nil
	})
}

// All nodes are destroyed under load. The target alone brings back the cluster, and its data of any moment.
func TestFaultLossOfAllNodes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	t.Run("directory", func(t *testing.T) { loseAllNodes(backedUp{emptyCluster(t), nil, []string{t.TempDir()}}) })
	t.Run("encrypted bucket", func(t *testing.T) {
		backend, dir := s3mem.New(), t.TempDir()
		must(t, backend.CreateBucket("backups"))
		bucket := httptest.NewServer(gofakes3.New(backend).Server())
		t.Cleanup(bucket.Close)
		key, err := age.GenerateX25519Identity()
		must(t, err)
		public, private := filepath.Join(dir, "public"), filepath.Join(dir, "private")
		must(t, errors.Join(os.WriteFile(public, []byte(key.Recipient().String()), 0o600), os.WriteFile(private, []byte(key.String()), 0o600)))
		env := []string{
			"AWS_ENDPOINT_URL_S3=" + bucket.URL, "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
		}
		loseAllNodes(backedUp{emptyCluster(t), env, []string{"s3://backups/sett", "--key-file", private}}, "--backup-key-file", public)
	})
}

func loseAllNodes(c backedUp, flags ...string) {
	t, rng := c.t, rand.New(rand.NewPCG(seedOf(c.t), 11))
	c.secrets('1')
	for _, id := range threeIDs {
		n := c.add(mustBinary(t), id)
		n.Env = append(n.Env, c.env...)
	}
	c.start(append(flags, "--backup-target", c.source[0])...)
	c.awaitSaved()
	c.needTokens()
	c.run("quota", "set", "/registry/pods/shop/", "--keys", "5")
	c.run("settings", "set", "history-retention=3h")
	setup, began := c.setup(), time.Now()
	ledger, stop := c.load(blackbox.Load{Rate: 100, BigEvery: 200})
	c.goesOn(ledger, 200)
	leader := c.leader()
	kill(leader)
	c.startAgain(leader)
	c.goesOn(ledger, 200)
	c.awaitReady(time.Minute)
	span := time.Since(began)
	c.awaitSaved()
	moments, states := map[string]string{}, map[string]bool{}
	for len(moments) < setting(t, "SETT_FAULT_MOMENTS", 15) {
		at := began.Add(time.Duration(rng.Int64N(int64(span)))).Format(time.RFC3339Nano)
		moments[at] = c.content("--at", at)
		states[moments[at]] = true
	}
	if len(states) < len(moments)/4 {
		t.Fatalf("the moments have too few different states: %v", moments)
	}

	lost := time.Now()
	kill(c.Nodes...)
	stop()
	for _, n := range c.Nodes {
		c.must(os.RemoveAll(n.Dir))
	}
	var list struct {
		Spans []struct{ To struct{ Time time.Time } }
	}
	c.must(json.Unmarshal([]byte(c.run(c.onTarget("snapshot", "list", "-o", "json")...)), &list))
	if len(list.Spans) != 1 {
		t.Fatalf("the target has the spans %v, want one", list.Spans)
	}
	t.Logf("the writes of the last %v are missing; %d moments have %d states", lost.Sub(list.Spans[0].To.Time), len(moments), len(states))

	next := emptyCluster(t)
	next.secret, next.admin, next.token = c.secret, c.admin, c.token
	n := next.add(mustBinary(t), "alone")
	c.cluster = next
	c.run(c.onTarget("node", "restore", "--data-dir", n.Dir, "--id", n.ID)...)
	c.startAgain(n)
	c.awaitReady(time.Minute)
	if out, err := c.output("", "get", "mark"); err == nil || c.run("get", "mark") != "x" {
		t.Errorf("a client without a token gets %q, %v", out, err)
	}
	if got := c.setup(); got != setup {
		t.Errorf("the restored cluster has\n%s\nwant\n%s", got, setup)
	}
	for at, want := range moments {
		c.run(c.onTarget("restore", "--at", at)...)
		if got := c.content(); got != want {
			t.Errorf("restored to %s: %s, but a read at that time gave %s", at, got, want)
		}
	}
}
