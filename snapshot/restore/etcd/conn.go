package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// maxResponseBytes fits the largest value that a cluster can store.
const maxResponseBytes = 2 * kv.MaxValueBytesBound

// windowBytes bounds what arrives for a stream that is not being read.
const windowBytes = 2 << 20

// A member gets so many pauses of this length to learn of a login.
const (
	loginPauses = 40
	loginPause  = 50 * time.Millisecond
)

var errOtherCluster = errors.New("it belongs to another cluster")

// staleLogin has the codes with which the versions of etcd reject a token that is missing, has expired, or is older
// than a change of the users.
var staleLogin = []codes.Code{codes.Unauthenticated, codes.InvalidArgument, codes.PermissionDenied, codes.Unknown}

// Conn is a connection to one endpoint. It logs in, and checks the cluster of each response. A member without a leader
// rejects its requests and ends its streams.
type Conn struct {
	// Address is the HOST:PORT of Endpoint.
	Endpoint, Address string

	client *Client
	secure bool
	grpc   *grpc.ClientConn
	logins pb.AuthClient
	token  atomic.Pointer[string] // nil before a login, and empty if etcd needs none
	sett   atomic.Pointer[bool]   // the result of IsSett
}

// Connect returns a connection to any member, which the caller must close. It logs in at the client's endpoints,
// because a learner takes no logins.
func (c *Client) Connect(endpoint string) (*Conn, error) {
	scheme, address, found := strings.Cut(endpoint, "://")
	if !found {
		scheme, address = "", endpoint
	}
	scheme, address = strings.ToLower(scheme), strings.TrimSuffix(address, "/")
	_, port, err := net.SplitHostPort(address)
	if err != nil || port == "" || strings.ContainsAny(address, "/@") || found && scheme != "http" && scheme != "https" {
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"an endpoint of etcd must be HOST:PORT, http://HOST:PORT or https://HOST:PORT, such as 127.0.0.1:2379, not %q",
			endpoint[strings.LastIndexByte(endpoint, '@')+1:]) // without a password
	}
	conn := &Conn{Endpoint: endpoint, Address: address, client: c, logins: pb.NewAuthClient(c)}
	security := insecure.NewCredentials()
	switch {
	case scheme == "http" && c.cfg.TLS != nil:
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"certificates were given, but the endpoint %s has no TLS; use https://", endpoint)
	case scheme == "https" || c.cfg.TLS != nil:
		security, conn.secure = credentials.NewTLS(c.cfg.TLS), true
	}
	soon := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}
	conn.grpc, err = grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(8*windowBytes),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: 20 * time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second}))
	return conn, err
}

// Close closes the connection.
func (c *Conn) Close() {
	_ = c.grpc.Close() // it fails only if it is closed already
}

// Invoke implements [grpc.ClientConnInterface]. It bounds the wait, and logs in again if etcd rejects the token.
func (c *Conn) Invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	timeout := c.client.cfg.Timeout
	if r, ok := req.(*pb.RangeRequest); ok && len(r.RangeEnd) > 0 {
		timeout = max(timeout, c.client.cfg.RangeTimeout)
	}
	_, isLogin := req.(*pb.AuthenticateRequest)
	for retry := !isLogin && c.token.Load() != nil; ; retry = false {
		call, err := c.prepare(ctx, !isLogin)
		if err != nil {
			return err
		}
		call, cancel := context.WithTimeout(call, timeout)
		err = c.grpc.Invoke(call, method, req, res, opts...)
		// The token is new, and may come from another member. etcd does not wait until this one has applied the login.
		for range loginPauses {
			if retry || !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || !wait.For(call, loginPause) {
				break
			}
			err = c.grpc.Invoke(call, method, req, res, opts...)
		}
		err = c.check(res, err)
		cancel()
		if !retry || !slices.Contains(staleLogin, status.Code(err)) {
			return err
		}
		c.token.Store(nil)
	}
}

// NewStream implements [grpc.ClientConnInterface]. The caller bounds the waits, and sends a request first, which
// replaces an expired token.
func (c *Conn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx, err := c.prepare(ctx, true)
	if err != nil {
		return nil, err
	}
	s, err := c.grpc.NewStream(ctx, desc, method, opts...)
	return checkedStream{s, c}, c.check(nil, err)
}

type checkedStream struct {
	grpc.ClientStream
	conn *Conn
}

func (s checkedStream) RecvMsg(res any) error {
	err := s.ClientStream.RecvMsg(res)
	if errors.Is(err, io.EOF) {
		return err
	}
	return s.conn.check(res, err)
}

// prepare returns ctx with the metadata of a request.
func (c *Conn) prepare(ctx context.Context, withToken bool) (context.Context, error) {
	md := metadata.Pairs(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	if cfg := c.client.cfg; withToken && cfg.User != "" {
		token := c.token.Load()
		if token == nil {
			res, err := c.logins.Authenticate(ctx, &pb.AuthenticateRequest{Name: cfg.User, Password: cfg.Password})
			if err != nil && !errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) {
				return nil, err
			}
			token = new(res.GetToken())
			c.token.Store(token)
		}
		if *token != "" {
			md.Set(rpctypes.TokenFieldNameGRPC, *token)
		}
	}
	return metadata.NewOutgoingContext(ctx, md), nil
}

// check returns the error of a request, or of its response.
func (c *Conn) check(res any, err error) error {
	if err != nil {
		return c.Blame(err)
	}
	r, ok := res.(interface{ GetHeader() *pb.ResponseHeader })
	if !ok || r.GetHeader().GetClusterId() == 0 {
		return nil
	}
	h, seen := r.GetHeader(), &c.client.seen
	c.client.cluster.CompareAndSwap(0, h.ClusterId)
	if want := c.client.ClusterID(); h.ClusterId != want {
		return c.Blame(fmt.Errorf("%w: its id is %x, not %x; check the endpoints", errOtherCluster, h.ClusterId, want))
	}
	for old := seen.Load(); old < h.Revision && !seen.CompareAndSwap(old, h.Revision); {
		old = seen.Load()
	}
	return nil
}

// Blame names the endpoint in err. [Client.Do] tries the next one if err has the code Unavailable or DeadlineExceeded.
func (c *Conn) Blame(err error) error {
	e := &requestError{c, err}
	if e.blamesEndpoint() {
		c.token.Store(nil) // a restored etcd would wait until its log has the token's index
	}
	return e
}

// requestError is the failure of a request to an endpoint.
type requestError struct {
	conn *Conn
	err  error
}

func (e *requestError) Unwrap() error { return e.err }

func (e *requestError) blamesEndpoint() bool {
	code := status.Code(e.err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded ||
		errors.Is(e.err, errOtherCluster) || errors.Is(e.err, rpctypes.ErrGRPCNotSupportedForLearner)
}

func (e *requestError) Error() string {
	var advice string
	imports := e.conn.client.imports
	switch cause, code := rpctypes.Error(e.err), status.Code(e.err); {
	case errors.Is(cause, rpctypes.ErrCompacted) && imports:
		advice = "; a client compacted etcd during the import, so stop its clients, or import a snapshot"
	case errors.Is(cause, rpctypes.ErrUserEmpty), errors.Is(cause, rpctypes.ErrPermissionDenied):
		advice = "; give --etcd-user with a user that has the role root"
	case code == codes.DeadlineExceeded && imports:
		advice = "; check that etcd has a leader, or raise --timeout"
	case code == codes.DeadlineExceeded, errors.Is(cause, rpctypes.ErrNoLeader):
		advice = "; check that etcd has a leader"
	case code == codes.Unavailable:
		advice = "; check the address, http:// or https://, and the certificates"
	}
	return fmt.Sprintf("read etcd at %s: %s%s", e.conn.Endpoint, status.Convert(e.err).Message(), advice)
}
