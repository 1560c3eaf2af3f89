package httpapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// getUsage serves GET /v1/usage. It returns what directories hold.
func (s *Server) getUsage(ctx context.Context, x *exchange) error {
	opts, err := x.params.readOptions()
	depth, badDepth := x.params.number("depth", 0, kv.MaxDirectoryLevels, 1)
	limit, badLimit := x.params.number("limit", 1, kv.MaxUsageLimit, wire.DefaultLimit)
	if err := cmp.Or(err, badDepth, badLimit); err != nil {
		return err
	}
	q := request.UsageQuery{Directory: x.params.get("prefix"), Depth: depth, Limit: limit, ReadOptions: opts}
	if err := kv.CheckDirectory(q.Directory); err != nil {
		return badParam("prefix", "%s", kv.AsError(err).Msg)
	}
	if x.params.has("after") {
		b, err := base64.RawURLEncoding.DecodeString(x.params.get("after"))
		q.From = string(b)
		if err != nil || kv.CheckDirectory(q.From) != nil || q.From == "" || !strings.HasPrefix(q.From, q.Directory) {
			return badParam("after", "it does not continue this list; copy \"next\" from the last page")
		}
	}
	list, next, err := x.session.Usage(ctx, q)
	f := wire.NewUsage(list, x.call.Revision)
	f.Next = base64.RawURLEncoding.EncodeToString([]byte(next))
	return x.writeResult(f, err)
}

// getQuotas serves GET /v1/quotas. With a prefix it lists only that directory's quota, and sends its tag.
func (s *Server) getQuotas(ctx context.Context, x *exchange) error {
	directory, one := x.params.lookup("prefix")
	if err := kv.CheckDirectory(directory); err != nil {
		return badParam("prefix", "%s", kv.AsError(err).Msg)
	}
	quotas, err := x.session.Quotas(ctx)
	if one && err == nil {
		quotas = slices.DeleteFunc(slices.Clone(quotas), func(q kv.DirectoryQuota) bool { return q.Directory != directory })
		var tag request.Tag
		if len(quotas) > 0 {
			tag = request.QuotaTag(quotas[0])
		}
		return x.writeTagged(tag, wire.NewQuotas(quotas))
	}
	return x.writeResult(wire.NewQuotas(quotas), err)
}

// putQuota serves PUT /v1/quotas. It replaces the quota of one directory.
func (s *Server) putQuota(ctx context.Context, x *exchange) error {
	var f wire.Quota
	body, err := x.readForm(false, &f)
	if err != nil {
		return err
	}
	q, err := f.DirectoryQuota()
	cond, badCond := x.tagCondition()
	if err := cmp.Or(err, badCond); err != nil {
		return err
	}
	switch {
	case cond != nil:
		err = x.session.SetQuotaIf(ctx, *cond, q, x.once(body))
	case q.Quota == kv.Quota{}:
		err = x.session.SetQuotaIf(ctx, request.Condition{Kind: request.Present}, q, x.once(body))
		if errors.Is(err, kv.ErrPreconditionFailed) {
			err = kv.NotApplied(kv.CodeNotFound, "the directory %s has no quota to remove", quote(q.Directory))
		}
	default:
		err = x.session.SetQuota(ctx, q)
	}
	if err == nil {
		x.setTag(request.QuotaTag(q))
	}
	return x.writeDone(err)
}
