package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

const (
	copyPrefix = "copies/"
	// copyTimeout bounds all steps on one cluster.
	copyTimeout = time.Hour
)

// copyStep is a row of the part copies. run returns the time that counts.
type copyStep struct {
	name string
	run  func(*copySite, context.Context) (time.Duration, error)
}

// copyLoad is a series of steps on one new cluster. The steps without a name only prepare others.
type copyLoad struct {
	keys, valueBytes int
	steps            []copyStep
}

func (o options) copyLoads() (loads []copyLoad) {
	for _, size := range []int{256, 4 << 10} {
		loads = append(loads, copyLoad{o.copyKeys, size, []copyStep{
			{"join", (*copySite).join}, {"backup", (*copySite).backup}, {"restore", (*copySite).restore},
		}}, copyLoad{o.copyKeys, size, rollingSteps()})
	}
	return loads
}

func rollingSteps() []copyStep {
	return []copyStep{{"", (*copySite).backup}, {"rolling restore", (*copySite).rollingRestore}}
}

// measureCopies measures all that copies the whole data, on idle clusters with TLS and tokens.
func (c *comparison) measureCopies(ctx context.Context) error {
	return c.measureCopyLoads(ctx, c.copyLoads()...)
}

// measureCopyLoads runs each load on new clusters of three nodes.
func (c *comparison) measureCopyLoads(ctx context.Context, loads ...copyLoad) error {
	dir, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // an error can only leave files in the temporary directory
	stores := c.stores()
	for i := range stores {
		if stores[i], err = c.withTLS(ctx, stores[i], filepath.Join(dir, stores[i].name)); err != nil {
			return err
		}
	}
	for _, l := range loads {
		size := fmt.Sprintf("%d × %d bytes", l.keys, l.valueBytes)
		for number := range c.rounds {
			r := round{load: "copies of " + size, number: number, stores: stores[:], nodes: 3}
			took, err := play(ctx, r, func(ctx context.Context, cl *cluster) ([]time.Duration, error) {
				return (&copySite{cluster: cl, copyLoad: l, etcdutl: c.etcdutl}).measure(ctx)
			})
			if err != nil {
				return err
			}
			for i, step := range l.steps {
				if step.name != "" {
					c.table.add(step.name+", "+size, nanoseconds, float64(took[0][i]), float64(took[1][i]), 0)
				}
			}
		}
	}
	return nil
}

// copySite is a cluster with the data of a copyLoad. Both stores are watched through etcd's API.
type copySite struct {
	*cluster
	copyLoad
	etcdutl string
	client  *clientv3.Client
}

func (s *copySite) measure(ctx context.Context) (took []time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	if err := s.requireTokens(ctx); err != nil {
		return nil, err
	}
	if s.client, err = bench.DialEtcd(s.target(bench.SharedEtcd)); err != nil {
		return nil, err
	}
	defer func() { _ = s.client.Close() }() // all its writes have ended
	if err := s.fill(ctx); err != nil {
		return nil, fmt.Errorf("fill: %w", err)
	}
	for _, step := range s.steps {
		s.awaitQuiet(ctx, time.Minute)
		d, err := step.run(s, ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", step.name, err)
		}
		took = append(took, d)
	}
	return took, nil
}

// fill puts the keys in random order. In their own order, the values would be easier to read.
func (s *copySite) fill(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(6)
	rng := rand.New(rand.NewPCG(1, 1))
	for numbers := range slices.Chunk(rng.Perm(s.keys), 100) {
		puts := mapped(numbers, func(i int) clientv3.Op {
			return clientv3.OpPut(fmt.Sprintf("%s%09d", copyPrefix, i), string(bench.Letters(rng, s.valueBytes)))
		})
		g.Go(func() error {
			_, err := s.client.Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
	return g.Wait()
}

// awaitKeys waits until each of the nodes serves a linearizable read of all keys.
func (s *copySite) awaitKeys(ctx context.Context, nodes ...*procs.Node) error {
	for _, n := range nodes {
		t := s.target(bench.SharedEtcd)
		t.Endpoints, t.Timeout = []string{etcdURL(n)}, time.Second
		err := blackbox.Await(ctx, n.ID+" to have all keys", func(ctx context.Context) error {
			client, err := bench.DialEtcd(t)
			if err != nil {
				return err
			}
			defer func() { _ = client.Close() }() // it has only read
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			r, err := client.Get(ctx, copyPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
			if err == nil && r.Count != int64(s.keys) {
				err = fmt.Errorf("it has %d of %d", r.Count, s.keys)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// join measures the time from the start of a fourth node until it has all keys and votes. Then it removes the node.
func (s *copySite) join(ctx context.Context) (time.Duration, error) {
	peers := procs.Join(s.nodes)
	fresh, err := s.add()
	if err != nil {
		return 0, err
	}
	fresh.AddFlags(slices.Concat([]string{"--join", peers, "--etcd-addr", fresh.EtcdAddr}, s.flags)...)
	if s.isEtcd { // it refuses a member until its own have been connected for 5 s
		if err := blackbox.Await(ctx, "etcd to add a member", func(ctx context.Context) error {
			_, err := s.client.MemberAdd(ctx, []string{s.peerURL(fresh)})
			return err
		}); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	if err := s.startNode(fresh, "--initial-cluster-state", "existing"); err != nil {
		return 0, err
	}
	var id uint64
	err = blackbox.Await(ctx, "the new node to vote", func(ctx context.Context) error {
		list, err := s.client.MemberList(ctx, clientv3.WithSerializable())
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if m.Name == fresh.ID && !m.IsLearner {
				id = m.ID
				return nil
			}
		}
		return errors.New("it is no voter")
	})
	if err := errors.Join(err, s.awaitKeys(ctx, fresh)); err != nil {
		return 0, err
	}
	took := time.Since(began)
	err = blackbox.Await(ctx, "the new node to be removed", func(ctx context.Context) error {
		_, err := s.client.MemberRemove(ctx, id)
		return err
	})
	fresh.Kill()
	fresh.Release()
	s.nodes = s.nodes[:len(s.nodes)-1]
	return took, errors.Join(err, os.RemoveAll(fresh.Dir))
}

func (s *copySite) file() string { return filepath.Join(s.data, "backup") }

// backup measures the time until the backup is on disk.
func (s *copySite) backup(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	if !s.isEtcd {
		_, err := s.command(ctx, "backup", s.file())
		return time.Since(began), err
	}
	snapshot, err := s.client.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	defer snapshot.Close()
	err = files.Write(s.file(), func(f *os.File) error { // like etcdctl, it syncs once
		_, err := io.Copy(f, snapshot)
		return err
	})
	return time.Since(began), err
}

// restore measures the time until all nodes serve the backup.
func (s *copySite) restore(ctx context.Context) (_ time.Duration, err error) {
	began := time.Now()
	if s.isEtcd {
		err = s.restoreEtcd(ctx)
	} else {
		_, err = s.command(ctx, "restore", "--yes", s.file())
	}
	if err == nil {
		err = s.awaitKeys(ctx, s.nodes...)
	}
	return time.Since(began), err
}

// restoreEtcd stops the members, and restores them all at once, as on three machines.
func (s *copySite) restoreEtcd(ctx context.Context) error {
	for _, n := range s.nodes {
		n.Kill()
	}
	var g errgroup.Group
	for _, n := range s.nodes {
		g.Go(func() error {
			if err := os.RemoveAll(n.Dir); err != nil {
				return err
			}
			_, err := procs.Run(ctx, s.etcdutl, append([]string{"snapshot", "restore", s.file()}, s.member(n)...)...)
			if err != nil {
				return err
			}
			return s.startNode(n)
		})
	}
	return g.Wait()
}

// rollingRestore measures a restore that also gives each node an empty disk. etcd's only restore does that too.
func (s *copySite) rollingRestore(ctx context.Context) (time.Duration, error) {
	if s.isEtcd {
		return s.restore(ctx)
	}
	// The nodes are children of this process, so the script asks it for a node by a file, and waits until that is gone.
	script := filepath.Join(s.data, "replace.sh")
	request := func(id string) string { return filepath.Join(s.data, id+".replace") }
	text := fmt.Sprintf("touch \"%[1]s\"\nwhile [ -e \"%[1]s\" ]; do sleep 0.01; done\n", request("$1"))
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		return 0, err
	}
	began := time.Now()
	g, running := errgroup.WithContext(ctx)
	running, end := context.WithCancel(running)
	g.Go(func() error {
		defer end()
		_, err := s.command(running, "snapshot", "rolling-restore", "--yes", "--state-dir", s.data,
			"--replace", "sh "+script, s.file())
		return err
	})
	g.Go(func() error {
		for wait.For(running, 10*time.Millisecond) {
			for _, n := range s.nodes {
				if _, err := os.Stat(request(n.ID)); err != nil {
					continue
				}
				n.Kill()
				if err := errors.Join(os.RemoveAll(n.Dir), s.startNode(n), os.Remove(request(n.ID))); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return 0, err
	}
	err := s.awaitKeys(ctx, s.nodes...)
	return time.Since(began), err
}
