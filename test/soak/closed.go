//go:build linux

package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"filippo.io/age"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
)

// secretKey is never deleted, and only the administrator may read it.
const secretKey = "closed/secret"

// makeKeys writes the key pair of the backups, and a public key whose private key is lost.
func (o *operator) makeKeys() error {
	own, ownErr := age.GenerateX25519Identity()
	other, otherErr := age.GenerateX25519Identity()
	if err := errors.Join(ownErr, otherErr); err != nil {
		return err
	}
	save := func(name string, key fmt.Stringer) error {
		return os.WriteFile(o.file(name), []byte(key.String()), 0o600)
	}
	return errors.Join(save("private", own), save("public", own.Recipient()), save("other", other.Recipient()))
}

// withKey returns the arguments of a command, and the private key if the backups are encrypted.
func (o *operator) withKey(args ...string) []string {
	if o.encrypted {
		return append(args, "--key-file", o.file("private"))
	}
	return args
}

// makeDeniedTokens makes a token for other keys than secretKey, and a revoked token for all keys.
func (o *operator) makeDeniedTokens(ctx context.Context) error {
	o.denied = []string{""}
	tokens := []struct{ name, rule string }{{"limited", "--allow=data/=read"}, {"revoked", "--allow-all=read"}}
	for _, t := range tokens {
		if _, err := o.sett(ctx, "policy", "put", t.name, t.rule); err != nil {
			return err
		}
		token, err := o.sett(ctx, "token", "create", t.name, "--policy", t.name)
		if err != nil {
			return err
		}
		o.denied = append(o.denied, token)
	}
	_, err := o.sett(ctx, "token", "revoke", "revoked")
	return err
}

// probe reads secretKey from a node with each denied token, and returns the number of rejections.
func (o *operator) probe(ctx context.Context, n *node) (rejected int, err error) {
	ctx, cancel := brief(ctx)
	defer cancel()
	url := n.URL + "/v1/kv/" + secretKey + "?consistency=stale"
	for _, token := range o.denied {
		resp, _ := blackbox.Send(blackbox.WithToken(ctx, token), http.MethodGet, url, "") // the node may be down
		switch resp.Status {
		case http.StatusOK:
			return rejected, fmt.Errorf("closed data is open: %s returned %q for the token %q", n.ID, resp.Body, token)
		case http.StatusUnauthorized, http.StatusForbidden:
			rejected++
		}
	}
	return rejected, nil
}

// startProbes probes the voters in turn, until stop is called or a probe has read the key.
func (o *operator) startProbes(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done, sum := make(chan error), 0
	go func() {
		var err error
		for i := 0; err == nil && wait.For(ctx, 10*time.Millisecond); i++ {
			var rejected int
			rejected, err = o.probe(ctx, o.nodes[i%o.voters])
			sum += rejected
		}
		done <- err
	}()
	return func() error {
		cancel()
		err := <-done
		o.tally.figures[rejectedReads] += sum
		if err == nil && sum == 0 {
			err = errors.New("no read without permission was rejected")
		}
		return err
	}
}

// checkEncrypted checks that a cluster with encrypted backups has written no backup in plain text to a directory.
func (o *operator) checkEncrypted(dir string) error {
	if !o.encrypted {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // it may be a directory, or deleted by now
		if filepath.Ext(path) == ".backup" || bytes.Contains(content, []byte(secretKey)) {
			return fmt.Errorf("closed data is open: %s is not encrypted", path)
		}
		return nil
	})
}
