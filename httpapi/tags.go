package httpapi

import (
	"cmp"
	"net/http"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// setTag sends the tag of a policy or a quota as the ETag, unless there is none.
func (x *exchange) setTag(t request.Tag) {
	if t != 0 {
		x.setHeader(headerETag, etag(kv.Revision(t)))
	}
}

// writeTagged responds to a read of a policy or a quota with the tag t. It evaluates the conditions in the order of
// RFC 9110, section 13.2.2.
func (x *exchange) writeTagged(t request.Tag, form any) error {
	if failsIfMatch(x.r.Header, kv.Revision(t)) {
		return kv.Errorf(kv.CodePreconditionFailed, "If-Match does not name the current ETag; read without it")
	}
	x.setTag(t)
	same, _ := listsTag(x.r.Header, "If-None-Match", kv.Revision(t)) // a malformed list matches nothing
	if same && t != 0 {
		x.WriteHeader(http.StatusNotModified)
		return nil
	}
	return x.writeJSON(http.StatusOK, form)
}

// tagCondition returns the precondition of a change of a policy or a quota, or nil. It takes the forms that a write of
// a key takes.
func (x *exchange) tagCondition() (*request.Condition, error) {
	match, hasMatch, badMatch := singleHeader(x.r.Header, "If-Match")
	none, hasNone, badNone := singleHeader(x.r.Header, "If-None-Match")
	switch err := cmp.Or(badMatch, badNone); {
	case err != nil || !hasMatch && !hasNone:
		return nil, err
	case hasNone && (hasMatch || none != "*" || x.r.Method != http.MethodPut):
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"If-None-Match takes only * (create, never replace), in a PUT without If-Match")
	case hasNone:
		return &request.Condition{Kind: request.Absent}, nil
	case match == "*":
		return &request.Condition{Kind: request.Present}, nil
	}
	tag, ok := wire.ParseETag(match)
	if !ok {
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"If-Match takes * or one tag in quotes, as ETag shows it, and not %s", quote(match))
	}
	return &request.Condition{Kind: request.Tagged, Tag: request.Tag(tag)}, nil
}
