package etcdimport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

const (
	// The number of keys in a page adapts, so that a page has about pageBytes. etcd counts all remaining keys for each page,
	// so small pages are slow.
	firstPageKeys = 100
	maxPageKeys   = 10_000
	pageBytes     = 8 << 20
	// maxResponseBytes fits the largest value that a cluster can store.
	maxResponseBytes = 2 * kv.MaxValueBytesBound
	// allKeys is both the smallest key and, as the end of a range, no end.
	allKeys = "\x00"
)

// Config says how to reach a running etcd.
type Config struct {
	// Endpoints are members of one cluster, as HOST:PORT or as URLs. If one is unavailable, the next one is used.
	Endpoints []string
	// TLS is used for endpoints with https://, and for those without a scheme. If it is nil, only the former use TLS.
	TLS            *tls.Config
	User, Password string
	// Timeout bounds each request.
	Timeout time.Duration
	// WithoutUsers leaves Source.Auth empty. Reading it needs the role root, and space for a snapshot in the temporary directory.
	WithoutUsers bool
}

// live reads a running etcd in pages.
type live struct {
	ctx   context.Context
	cfg   Config
	conns []*grpc.ClientConn
	at    int    // the connection in use
	token string // of the login on that connection
	rev   int64
	page  []*mvccpb.KeyValue
	from  []byte // the start of the next page; nil after the last one
	limit int64
}

// Dial returns the data of a running etcd at its newest revision. Keys and values must fit limits. ctx bounds the whole
// life of the Source.
func Dial(ctx context.Context, cfg Config, limits kv.ClusterSettings) (*Source, error) {
	l := &live{ctx: ctx, cfg: cfg, from: []byte(allKeys), limit: firstPageKeys}
	s := newSource(l, limits)
	if err := l.begin(s); err != nil {
		l.close()
		return nil, err
	}
	return s, nil
}

// begin connects, chooses the revision, and reads the header, the users and the leases of s.
func (l *live) begin(s *Source) error {
	for _, endpoint := range l.cfg.Endpoints {
		conn, err := connect(endpoint, l.cfg.TLS)
		if err != nil {
			return err
		}
		l.conns = append(l.conns, conn)
	}
	all, err := l.get(&pb.RangeRequest{Key: l.from, RangeEnd: l.from, CountOnly: true})
	if err != nil {
		return err
	}
	if !l.cfg.WithoutUsers {
		if s.auth, err = l.readAuth(); err != nil {
			return fmt.Errorf("copy users and roles (--without-users leaves them out): %w", err)
		}
	}
	l.rev = all.GetHeader().GetRevision()
	s.header.Revision, s.header.Keys = kv.Revision(l.rev), uint64(all.Count)
	list, err := call(l, func(ctx context.Context, conn *grpc.ClientConn) (*pb.LeaseLeasesResponse, error) {
		return pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	})
	if err != nil {
		return err
	}
	for _, listed := range list.Leases {
		res, err := l.timeToLive(listed.ID)
		if err != nil {
			return err
		}
		if res.GrantedTTL > 0 {
			s.leases[kv.LeaseID(listed.ID)] = lease{seconds: res.GrantedTTL}
		}
	}
	return nil
}

func connect(endpoint string, trust *tls.Config) (*grpc.ClientConn, error) {
	scheme, address, found := strings.Cut(endpoint, "://")
	if !found {
		scheme, address = "", endpoint
	}
	scheme, address = strings.ToLower(scheme), strings.TrimSuffix(address, "/")
	if _, port, err := net.SplitHostPort(address); err != nil || port == "" || strings.ContainsAny(address, "/@") || found && scheme != "http" && scheme != "https" {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "an endpoint of etcd must be HOST:PORT, http://HOST:PORT or https://HOST:PORT, such as 127.0.0.1:2379, not %q",
			endpoint[strings.LastIndexByte(endpoint, '@')+1:]) // without a password
	}
	security := insecure.NewCredentials()
	switch {
	case scheme == "http" && trust != nil:
		return nil, kv.Errorf(kv.CodeInvalidArgument, "certificates were given, but the endpoint %s has no TLS; use https://", endpoint)
	case scheme == "https" || trust != nil:
		security = credentials.NewTLS(trust)
	}
	return grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)))
}

// call sends a request. It tries each endpoint that is unavailable once, and logs in again if the token has expired.
func call[T any](l *live, request func(context.Context, *grpc.ClientConn) (T, error)) (res T, err error) {
	attempt := func() (res T, err error) {
		ctx, cancel := context.WithTimeout(l.ctx, l.cfg.Timeout)
		defer cancel()
		if ctx, err = l.login(ctx); err != nil {
			return res, err
		}
		return request(ctx, l.conns[l.at])
	}
	for left := len(l.conns); ; left-- {
		if res, err = attempt(); status.Code(err) == codes.Unauthenticated {
			l.token = ""
			res, err = attempt()
		}
		if err == nil {
			return res, nil
		}
		if code := status.Code(err); left == 1 || code != codes.Unavailable && code != codes.DeadlineExceeded {
			return res, &requestError{l.cfg.Endpoints[l.at], err}
		}
		l.at, l.token = (l.at+1)%len(l.conns), ""
	}
}

// login returns ctx with the user's token, if there is a user and etcd wants one.
func (l *live) login(ctx context.Context) (context.Context, error) {
	if l.cfg.User != "" && l.token == "" {
		res, err := pb.NewAuthClient(l.conns[l.at]).Authenticate(ctx, &pb.AuthenticateRequest{Name: l.cfg.User, Password: l.cfg.Password})
		if errors.Is(rpctypes.Error(err), rpctypes.ErrAuthNotEnabled) {
			l.cfg.User = ""
		} else if err != nil {
			return nil, err
		}
		l.token = res.GetToken()
	}
	if l.token == "" {
		return ctx, nil
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, l.token), nil
}

// requestError is the failure of a request to an endpoint.
type requestError struct {
	endpoint string
	err      error
}

func (e *requestError) Unwrap() error { return e.err }

func (e *requestError) Error() string {
	var advice string
	switch cause := rpctypes.Error(e.err); {
	case errors.Is(cause, rpctypes.ErrCompacted):
		advice = "; a client compacted etcd during the import, so stop its clients, or import a snapshot"
	case errors.Is(cause, rpctypes.ErrUserEmpty), errors.Is(cause, rpctypes.ErrPermissionDenied):
		advice = "; give --etcd-user with a user that has the role root"
	case status.Code(e.err) == codes.Unavailable:
		advice = "; check the address, http:// or https://, and the certificates"
	case status.Code(e.err) == codes.DeadlineExceeded:
		advice = "; check that etcd has a leader, or raise --timeout"
	}
	return fmt.Sprintf("read etcd at %s: %s%s", e.endpoint, status.Convert(e.err).Message(), advice)
}

func (l *live) get(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return call(l, func(ctx context.Context, conn *grpc.ClientConn) (*pb.RangeResponse, error) {
		return pb.NewKVClient(conn).Range(ctx, r)
	})
}

func (l *live) timeToLive(id int64) (*pb.LeaseTimeToLiveResponse, error) {
	return call(l, func(ctx context.Context, conn *grpc.ClientConn) (*pb.LeaseTimeToLiveResponse, error) {
		return pb.NewLeaseClient(conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})
	})
}

func (l *live) next() (*mvccpb.KeyValue, error) {
	for len(l.page) == 0 {
		if l.from == nil {
			return nil, nil
		}
		if err := l.readPage(); err != nil {
			return nil, err
		}
	}
	item := l.page[0]
	l.page = l.page[1:]
	return item, nil
}

// readPage reads the next page. If that is too big, it only lowers the limit.
func (l *live) readPage() error {
	res, err := l.get(&pb.RangeRequest{Key: l.from, RangeEnd: []byte(allKeys), Revision: l.rev, Limit: l.limit})
	switch {
	case status.Code(err) == codes.ResourceExhausted && l.limit > 1:
		l.limit = max(1, l.limit/8)
		return nil
	case err != nil:
		return err
	case res.More && len(res.Kvs) == 0:
		return errors.New("etcd has returned an empty page that is not the last one")
	}
	l.page, l.from = res.Kvs, nil
	if res.More {
		bytes := 1
		for _, item := range l.page {
			bytes += len(item.Key) + len(item.Value)
		}
		l.from = []byte(string(l.page[len(l.page)-1].Key) + "\x00")
		l.limit = max(1, min(int64(len(l.page))*pageBytes/int64(bytes), 4*l.limit, maxPageKeys))
	}
	return nil
}

// ttl tells a lease that has just ended from a lost one: the end deletes keys, and so takes a revision.
func (l *live) ttl(id kv.LeaseID) (seconds int64, ok bool, err error) {
	res, err := l.timeToLive(int64(id))
	if err != nil || res.GrantedTTL > 0 {
		return res.GetGrantedTTL(), true, err
	}
	newest, err := l.newest()
	return 0, newest > kv.Revision(l.rev), err
}

func (l *live) newest() (kv.Revision, error) {
	res, err := l.get(&pb.RangeRequest{Key: []byte(allKeys), CountOnly: true})
	return kv.Revision(res.GetHeader().GetRevision()), err
}

func (l *live) close() {
	for _, conn := range l.conns {
		_ = conn.Close() // it fails only if it is closed already
	}
}
