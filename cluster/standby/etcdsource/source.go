// Package etcdsource lets a standby follow etcd 3.4 to 3.7 through its client API (docs/design/standby.md).
//
// It changes nothing in etcd until a switch raises the alarm CORRUPT, which stops all writes of keys and leases. etcd
// still renews leases then, so it is retired only when all its members have stopped.
package etcdsource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// patience has the times that a Source waits for etcd.
type patience struct {
	// request bounds a small request, and scan one for which etcd reads many keys or revisions.
	request, scan time.Duration
	// idle is the silence of a watch after which its member is probed.
	idle time.Duration
}

// Source implements [role.Source].
type Source struct {
	client   *etcd.Client
	patience patience
	// askedForCertificate is set by a handshake in which etcd did so. etcd asks only if it requires one.
	askedForCertificate atomic.Bool
	// users is empty while a call reads them.
	users   chan users
	hasUser bool
	// index is the highest index of etcd's log that a survey has seen since the last copy.
	index atomic.Uint64
	// stretches, if not 0, replaces maxStretches in the next call of Follow.
	stretches atomic.Int64
}

var _ role.Source = (*Source)(nil)

// Open returns the source with the hexadecimal clusterID. If that is empty, the first response sets it. Open sends no
// request. To read users, the source stores a snapshot of etcd in scratch, encrypted and without a name.
func Open(src kv.StandbySource, clusterID string, scratch etcdfile.Disk) (*Source, error) {
	return open(src, clusterID, scratch, patience{request: 5 * time.Second, scan: time.Minute, idle: time.Second})
}

func open(src kv.StandbySource, clusterID string, scratch etcdfile.Disk, p patience) (_ *Source, err error) {
	s := &Source{patience: p, users: make(chan users, 1), hasUser: src.User != ""}
	s.users <- users{}
	cfg := etcd.Config{
		Endpoints: src.Endpoints, User: src.User, Password: src.Password,
		Timeout: p.request, RangeTimeout: p.scan, Scratch: scratch,
	}
	if src.Token != "" || (src.User == "") != (src.Password == "") {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "a login to etcd needs a user and a password, and no token")
	}
	cfg.ClusterID, err = strconv.ParseUint(cmp.Or(clusterID, "0"), 16, 64)
	if err != nil {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "the source %s is not a cluster of etcd", clusterID)
	}
	cfg.TLS, err = certs.SourceConfig(src, &s.askedForCertificate)
	if err != nil {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "the certificates for etcd are not valid: %v", err)
	}
	s.client, err = etcd.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Close closes the connections.
func (s *Source) Close() { s.client.Close() }

// Head implements [role.Source]. It fails with kv.ErrForbidden if etcd rejects the user.
func (s *Source) Head(ctx context.Context) (role.Head, error) {
	rev, err := etcd.Newest(ctx, s.client)
	return role.Head{ClusterID: strconv.FormatUint(s.client.ClusterID(), 16), Revision: rev}, asForbidden(err)
}

// asForbidden converts the errors with which etcd rejects a user. err may be nil.
func asForbidden(err error) error {
	if c := status.Code(err); c == codes.InvalidArgument || c == codes.Unauthenticated || c == codes.PermissionDenied {
		return kv.NotApplied(kv.CodeForbidden, "%v", err)
	}
	return err
}

// Look implements [role.Source]. A request for the status needs no quorum.
func (s *Source) Look(ctx context.Context) role.Sight {
	conn := s.client.Conns()[0]
	_, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err == nil {
		return role.Sight{Alive: true, ID: strconv.FormatUint(s.client.ClusterID(), 16)}
	}
	silent := slices.Contains([]codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled}, status.Code(err))
	if !silent || errors.Is(err, rpctypes.ErrGRPCNoLeader) || s.askedForCertificate.Load() {
		return role.Sight{Alive: true}
	}
	// gRPC hides why a handshake has failed. A switch allows no proxy, so any server of TLS here is etcd.
	secure, err := new(tls.Dialer).DialContext(ctx, "tcp", conn.Address)
	if err != nil {
		return role.Sight{Alive: certs.Rejected(err)}
	}
	defer secure.Close()
	return role.Sight{Alive: true}
}

// Leases implements [role.Source]. etcd's leases have no owner.
func (s *Source) Leases(ctx context.Context) ([]kv.Lease, error) { return s.client.Leases(ctx) }

// Count implements [role.Source].
func (s *Source) Count(ctx context.Context, rev kv.Revision) (uint64, error) {
	n, _, err := s.client.Count(ctx, rev)
	return n, asGap(err, rev)
}

// Keys implements [role.Source]. A lease that has ended since rev has the shortest TTL.
func (s *Source) Keys(ctx context.Context, rev kv.Revision, start string) (kv.Backup, error) {
	all, err := s.client.Read(ctx, rev, start)
	if err != nil {
		return nil, asGap(err, rev)
	}
	return keys{data{all}}, nil
}

// Copy implements [role.Source].
func (s *Source) Copy(ctx context.Context) (kv.BackupFiles, error) {
	all, err := s.client.Read(ctx, 0, "")
	if err != nil {
		return nil, err
	}
	s.index.Store(0)
	return data{all}, nil
}

// data has the keys of one revision, and then the leases without keys.
type data struct{ *etcd.Source }

func (d data) Err() error { return asGap(d.Source.Err(), d.Header().Revision) }

// SHA256 differs for each copy, so that none counts as the retry of another.
func (d data) SHA256() [sha256.Size]byte { return sha256.Sum256(fmt.Append(nil, d.Header())) }

// keys ends before the leases.
type keys struct{ data }

func (k keys) Next() bool { return k.data.Next() && k.Entry().Item.Key != "" }

// asGap converts etcd's error for a read of the compacted revision rev.
func asGap(err error, rev kv.Revision) error {
	if errors.Is(err, rpctypes.ErrGRPCCompacted) {
		return compacted(rev)
	}
	return err
}

func compacted(rev kv.Revision) error {
	return fmt.Errorf("%w %d: etcd has compacted it; if this repeats, let etcd keep more history", role.ErrGap, rev)
}
