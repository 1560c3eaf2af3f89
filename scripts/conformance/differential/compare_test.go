package differential

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// call sends req to both servers, and compares the responses. It returns the response, or nil after an error.
func (r *run) call(req proto.Message) response {
	got, err := send(r.t.Context(), r.sett, req)
	return r.compare(req, got, err)
}

// compare is call for a request that Sett has responded to already.
func (r *run) compare(req proto.Message, got response, gotErr error) response {
	if d, ok := onlySettRejects(req, gotErr); ok {
		r.tolerate(d)
		return nil
	}
	want, wantErr := r.askEtcd(req)
	if a, b := status.Convert(wantErr), status.Convert(gotErr); a.Code() != b.Code() || a.Message() != b.Message() {
		r.t.Fatalf("the errors differ\nrequest: %s\netcd: %v\nSett: %v", show(req), wantErr, gotErr)
	}
	if wantErr != nil {
		r.counts["errors"]++
		return nil
	}
	r.counts["responses"]++
	r.mustEqual(req, r.neutral(want), r.neutral(got))
	return want
}

// askEtcd returns etcd's response to req, as Sett must give it.
func (r *run) askEtcd(req proto.Message) (response, error) {
	resp, err := send(r.t.Context(), r.etcd, r.forEtcd(req))
	if err == nil {
		sortLikeSett(req, resp)
		r.g.newest = max(r.g.newest, resp.GetHeader().GetRevision())
	}
	return resp, err
}

// neutral removes the parts of resp in which two runs of etcd differ too: ids of members, terms, the time that has
// passed, and the order of a map.
func (r *run) neutral(resp response) response {
	if h := resp.GetHeader(); h != nil {
		h.ClusterId, h.MemberId, h.RaftTerm = 0, 0, 0
	}
	switch resp := resp.(type) {
	case *pb.LeaseTimeToLiveResponse:
		slices.SortFunc(resp.Keys, bytes.Compare)
		const rounding = 2
		if used := resp.GrantedTTL - resp.TTL; resp.TTL > 0 && used > 0 && used <= r.secondsSinceRenewal()+rounding {
			resp.TTL = resp.GrantedTTL
		}
	case *pb.LeaseLeasesResponse:
		short := func(l *pb.LeaseStatus) bool { return !slices.Contains(leaseIDs, l.ID) }
		resp.Leases = slices.DeleteFunc(resp.Leases, short)
		slices.SortFunc(resp.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	}
	return resp
}

func (r *run) secondsSinceRenewal() int64 { return int64(time.Since(r.renewed) / time.Second) }

// mustEqual ends the run unless etcd's message want equals Sett's message got. Both result from req.
func (r *run) mustEqual(req, want, got proto.Message) {
	r.t.Helper()
	if !proto.Equal(want, got) {
		r.t.Fatalf("etcd and Sett differ in %s\nrequest: %s\netcd: %s\nSett: %s\nnewest revision %d, compacted %d",
			firstDifference(want.ProtoReflect(), got.ProtoReflect()), show(req), show(want), show(got),
			r.g.newest, r.g.compacted)
	}
}

// firstDifference returns the path and the values of the first field in which two messages differ.
func firstDifference(a, b protoreflect.Message) string {
	fields := a.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		x, y := a.Get(f), b.Get(f)
		switch {
		case a.Has(f) == b.Has(f) && x.Equal(y):
		case f.IsList() && x.List().Len() != y.List().Len():
			return fmt.Sprintf("%s: %d and %d elements", f.Name(), x.List().Len(), y.List().Len())
		case f.IsList() && f.Message() != nil:
			for k := range x.List().Len() {
				if p, q := x.List().Get(k), y.List().Get(k); !p.Equal(q) {
					return fmt.Sprintf("%s[%d].%s", f.Name(), k, firstDifference(p.Message(), q.Message()))
				}
			}
		case f.Message() == nil:
			return fmt.Sprintf("%s: %.100s and %.100s", f.Name(), x, y)
		case a.Has(f) && b.Has(f):
			return fmt.Sprintf("%s.%s", f.Name(), firstDifference(x.Message(), y.Message()))
		default:
			return fmt.Sprintf("%s, which only one of them has", f.Name())
		}
	}
	return "an unknown field"
}

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// show formats m on one line. It shortens long keys and values, and long messages.
func show(m proto.Message) string {
	text := quoted.ReplaceAllStringFunc(prototext.Format(m), func(s string) string { return clip(s, 40) })
	return fmt.Sprintf("%s{%s}", proto.MessageName(m).Name(), clip(strings.Join(strings.Fields(text), " "), 2000))
}

func clip(s string, n int) string {
	if len(s) > n {
		return fmt.Sprintf("%s… (%d bytes)", s[:n], len(s))
	}
	return s
}
