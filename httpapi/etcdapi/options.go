package etcdapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/keepalive"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Options make a server behave as etcd does with certain flags. The zero value has Sett's defaults.
type Options struct {
	// MinPingInterval is how often a gRPC client may ping. The default is 5 s.
	MinPingInterval time.Duration
	// The server pings a gRPC client that was silent for PingInterval, and closes its connection after PingTimeout. The
	// defaults are etcd's 2 hours and 20 s, because a suspended watcher would miss a ping. TCP finds dead clients.
	PingInterval, PingTimeout time.Duration
	// MaxStreams, if not 0, bounds the streams of a connection. A client queues its further calls.
	MaxStreams uint32
	// MaxLearners, if not nil, is the number of learners at which MemberAdd rejects another one.
	MaxLearners *uint32
	// MinLeaseTTL raises the shortest time to live above etcd's default.
	MinLeaseTTL time.Duration
	// NoGateway turns the JSON gateway off.
	NoGateway bool
	// OpenMetrics serves /metrics to every client that may connect.
	OpenMetrics bool
	// Histograms adds the metric grpc_server_handling_seconds.
	Histograms bool
	Limits     Limits
}

func (o *Options) pings() keepalive.ServerParameters {
	return keepalive.ServerParameters{
		MaxConnectionIdle: listener.IdleTimeout, Time: o.PingInterval, Timeout: o.PingTimeout,
	}
}

// pingPolicy has a margin of a fifth, because delays can bring two pings closer together.
func (o *Options) pingPolicy() keepalive.EnforcementPolicy {
	least := cmp.Or(o.MinPingInterval, 5*time.Second)
	return keepalive.EnforcementPolicy{MinTime: least - least/5, PermitWithoutStream: true}
}

// maxStreams returns the limit of streams for both servers.
func (s *Server) maxStreams() int {
	own := uint32(s.gate.MaxStreams())
	return int(min(own, cmp.Or(s.cfg.Options.MaxStreams, own)))
}

// checkLearners returns an error if the cluster has Options.MaxLearners learners, which must be set.
func (s *Server) checkLearners(ctx context.Context) error {
	entries, err := callOf(ctx).Session.Roster(ctx, kv.Linearizable)
	if err != nil {
		return err
	}
	learners := slices.DeleteFunc(entries, func(e roster.Entry) bool { return !e.Learner })
	if uint32(len(learners)) >= *s.cfg.Options.MaxLearners {
		return rpctypes.ErrGRPCTooManyLearners
	}
	return nil
}
