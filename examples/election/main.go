// Election is a service of which one process at a time, the leader, does the work.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func main() {
	name := flag.String("name", fmt.Sprint("pid-", os.Getpid()), "what the others see of this process, such as its address")
	ttl := flag.Duration("ttl", 10*time.Second, "how long the others wait after this process has died")
	flag.Parse()
	s := service{name: *name, ttl: *ttl, log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	if err := s.run(); err != nil {
		s.log.Error("giving up", "error", err)
		os.Exit(1)
	}
}

type service struct {
	name string
	ttl  time.Duration
	log  *slog.Logger
}

// run campaigns again and again, until a signal arrives or an error shows that a retry can't help.
func (s service) run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	endpoints := cmp.Or(os.Getenv("SETT_ENDPOINTS"), client.DefaultEndpoint)
	c, err := client.New(client.Config{Endpoints: strings.Split(endpoints, ","), Token: os.Getenv("SETT_TOKEN")})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		err := s.campaign(ctx, c)
		switch kv.AsError(err).Code {
		case kv.CodeUnauthenticated, kv.CodeForbidden, kv.CodeInvalidArgument:
			return err
		}
		s.log.Info("not leading", "reason", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

// campaign waits until this process leads, and works until it leads no more. It returns the reason.
func (s service) campaign(ctx context.Context, c *client.Client) error {
	session, err := c.NewSession(ctx, client.SessionOptions{TTL: s.ttl})
	if err != nil {
		return err
	}
	// Close resigns, also after a signal. If it fails, the lease expires.
	defer session.Close(context.WithoutCancel(ctx))

	election := session.Election("examples/leader")
	s.log.Info("campaigning")
	if err := election.Campaign(ctx, []byte(s.name)); err != nil {
		return err
	}
	claim, leading := election.Claim(), election.Context()
	s.log.Info("leading", "fence", claim.Fence)
	for {
		if err := s.work(leading, c, claim); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-leading.Done():
			return context.Cause(leading)
		case <-time.After(time.Second):
		}
	}
}

// work stands for the leader's job. A process can be paused at any line and wake up after another has taken over. So the
// cluster decides whether the claim still holds, in the same transaction as the write.
func (s service) work(ctx context.Context, c *client.Client, claim kv.Claim) error {
	res, err := c.Txn(ctx, kv.Txn{
		If:   []kv.Cond{claim.Held()},
		Then: []kv.Op{{Kind: kv.OpPut, Key: "examples/work", Value: fmt.Appendf(nil, "%s %d", s.name, claim.Fence)}},
	})
	if err == nil && !res.Succeeded {
		return errors.New("the claim was lost")
	}
	return err
}
