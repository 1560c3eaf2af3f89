package differential

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// maxRequestBytes is the limit of both servers.
const maxRequestBytes = 32 << 20

// startEtcd starts one member of etcd in this process.
func startEtcd(t *testing.T) (endpoint string) {
	cfg, host := embed.NewConfig(), rig.Host()
	client := []url.URL{{Scheme: "http", Host: host + ":12379"}}
	peer := []url.URL{{Scheme: "http", Host: host + ":12380"}}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = client, client
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = peer, peer
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.Dir, cfg.LogLevel, cfg.UnsafeNoFsync, cfg.WatchProgressNotifyInterval = t.TempDir(), "fatal", true, time.Second
	cfg.MaxRequestBytes, cfg.MaxTxnOps = maxRequestBytes, 100_000 // see requestLimits
	e, err := embed.StartEtcd(cfg)
	rig.Must(t, err)
	t.Cleanup(e.Close)
	<-e.Server.ReadyNotify()
	return client[0].String()
}

// engine has settings of Sett's storage. They must not change any response.
type engine struct {
	compression, logFileSize string
	level0Tables             int
	encrypted                bool
}

// engines has one entry for each round.
var engines = []engine{
	{compression: "auto", logFileSize: "4MiB", level0Tables: 2},
	{compression: "none", logFileSize: "1MiB", level0Tables: 3},
	{compression: "snappy", logFileSize: "64MiB", level0Tables: 2},
	{compression: "zstd", logFileSize: "4MiB", level0Tables: 3},
	{compression: "auto", logFileSize: "1MiB", level0Tables: 2, encrypted: true},
}

// startSett starts a cluster whose buffers and intervals are so small that a run has flushes, merges and snapshots.
func startSett(t *testing.T, members int, e engine) *rig.Cluster {
	env := []string{
		fmt.Sprint("ETCD_MAX_REQUEST_BYTES=", maxRequestBytes),
		"SETT_SNAPSHOT_INTERVAL=2s", "SETT_SNAPSHOT_THRESHOLD=300", "SETT_TRAILING_LOGS=50",
		"SETT_BADGER_MEM_TABLE_SIZE=8MiB", "SETT_BADGER_BLOCK_CACHE_SIZE=1MiB",
		"SETT_BADGER_VALUE_LOG_GC_INTERVAL_IN_SECONDS=2", "SETT_BADGER_VALUE_LOG_FILE_SIZE=" + e.logFileSize,
		"SETT_BADGER_COMPRESSION=" + e.compression, fmt.Sprint("SETT_BADGER_NUM_LEVEL0_TABLES=", e.level0Tables),
	}
	if e.encrypted {
		file, key := filepath.Join(t.TempDir(), "key"), []byte(strings.Repeat("0123456789abcdef", 2))
		rig.Must(t, os.WriteFile(file, base64.StdEncoding.AppendEncode(nil, key), 0o600))
		env = append(env, "SETT_BADGER_ENCRYPTION_KEY_FILE="+file)
	}
	return rig.Start(t, members, env...)
}

// dial returns a plain connection. etcd's client would retry calls, and reject some itself.
func dial(t *testing.T, endpoint string) *grpc.ClientConn {
	conn, err := grpc.NewClient(strings.TrimPrefix(endpoint, "http://"), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	rig.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

type response interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

// send calls the method that takes req.
func send(ctx context.Context, conn *grpc.ClientConn, req proto.Message) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	kv, leases := pb.NewKVClient(conn), pb.NewLeaseClient(conn)
	switch req := req.(type) {
	case *pb.RangeRequest:
		return kv.Range(ctx, req)
	case *pb.PutRequest:
		return kv.Put(ctx, req)
	case *pb.DeleteRangeRequest:
		return kv.DeleteRange(ctx, req)
	case *pb.TxnRequest:
		return kv.Txn(ctx, req)
	case *pb.CompactionRequest:
		return kv.Compact(ctx, req)
	case *pb.LeaseGrantRequest:
		return leases.LeaseGrant(ctx, req)
	case *pb.LeaseRevokeRequest:
		return leases.LeaseRevoke(ctx, req)
	case *pb.LeaseTimeToLiveRequest:
		return leases.LeaseTimeToLive(ctx, req)
	case *pb.LeaseLeasesRequest:
		return leases.LeaseLeases(ctx, req)
	case *pb.LeaseKeepAliveRequest:
		stream, err := leases.LeaseKeepAlive(ctx)
		if err != nil {
			return nil, err
		}
		_ = stream.Send(req) // Recv returns the error
		return stream.Recv()
	}
	panic(fmt.Sprintf("no method takes a %T", req))
}

// rangeStream calls RangeStream, and joins the parts of the response.
func rangeStream(ctx context.Context, conn *grpc.ClientConn, req *pb.RangeRequest) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	whole := &pb.RangeResponse{}
	stream, err := pb.NewKVClient(conn).RangeStream(ctx, req)
	for err == nil {
		var part *pb.RangeStreamResponse
		if part, err = stream.Recv(); err == nil {
			proto.Merge(whole, part.RangeResponse)
		}
	}
	if errors.Is(err, io.EOF) {
		return whole, nil
	}
	return nil, err
}

// digest is the hash over all keys of a member of Sett.
type digest struct {
	Revision int64
	Hash     string
}

// digestOf returns the digest of a member once it has applied all writes.
func digestOf(t *testing.T, endpoint string) digest {
	_, err := send(t.Context(), dial(t, endpoint), &pb.RangeRequest{Key: []byte("any")})
	rig.Must(t, err)
	resp, err := (&http.Client{Timeout: patience}).Get(endpoint + "/v1/status")
	rig.Must(t, err)
	defer resp.Body.Close()
	var status struct{ Digest digest }
	rig.Must(t, json.NewDecoder(resp.Body).Decode(&status))
	return status.Digest
}
