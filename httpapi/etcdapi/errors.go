package etcdapi

import (
	"context"
	"errors"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

// reasonErrors has etcd's errors for the reasons that it tells apart.
var reasonErrors = map[kv.Reason]error{
	kv.ReasonNoLease:        rpctypes.ErrGRPCLeaseNotFound,
	kv.ReasonLeaseExists:    rpctypes.ErrGRPCLeaseExist,
	kv.ReasonFutureRevision: rpctypes.ErrGRPCFutureRev,

	kv.ReasonBadPeerURL:    rpctypes.ErrGRPCMemberBadURLs,
	kv.ReasonNoMember:      rpctypes.ErrGRPCMemberNotFound,
	kv.ReasonPeerURLExists: rpctypes.ErrGRPCPeerURLExist,
	kv.ReasonNotLearner:    rpctypes.ErrGRPCMemberNotLearner,
	kv.ReasonLearnerBehind: rpctypes.ErrGRPCLearnerNotReady,
	kv.ReasonLastVoter:     rpctypes.ErrGRPCMemberNotEnoughStarted,
	kv.ReasonUnsteady:      rpctypes.ErrGRPCUnhealthy,

	kv.ReasonNoToken:          rpctypes.ErrGRPCUserNotFound,
	kv.ReasonNoPolicy:         rpctypes.ErrGRPCRoleNotFound,
	kv.ReasonTokenExists:      rpctypes.ErrGRPCUserAlreadyExist,
	kv.ReasonPolicyExists:     rpctypes.ErrGRPCRoleAlreadyExist,
	kv.ReasonPolicyNotGranted: rpctypes.ErrGRPCRoleNotGranted,
	kv.ReasonRangeNotGranted:  rpctypes.ErrGRPCPermissionNotGranted,
	kv.ReasonRootNeeded:       rpctypes.ErrGRPCInvalidAuthMgmt,
	kv.ReasonNoRoot:           rpctypes.ErrGRPCRootUserNotExist,
	kv.ReasonRootLacksRole:    rpctypes.ErrGRPCRootRoleNotExist,
	kv.ReasonAuthOff:          rpctypes.ErrGRPCAuthNotEnabled,
	kv.ReasonBadLogin:         rpctypes.ErrGRPCAuthFailed,
}

// etcdError converts an error to a gRPC status. Clients recognize etcd's errors by their exact texts, so it uses those where
// etcd has one. Other errors keep Sett's message. nil and statuses pass unchanged.
func etcdError(err error) error {
	e, ok := errors.AsType[*kv.Error](err)
	if !ok {
		if _, isStatus := status.FromError(err); isStatus {
			return err
		}
		switch {
		case errors.Is(err, context.Canceled):
			return rpctypes.ErrGRPCCanceled
		case errors.Is(err, context.DeadlineExceeded):
			return rpctypes.ErrGRPCTimeout
		}
		e = kv.AsError(err)
	}
	if known := reasonErrors[e.Reason]; known != nil {
		return known
	}
	code := codes.Internal
	switch e.Code {
	case kv.CodeUnauthenticated:
		return rpctypes.ErrGRPCInvalidAuthToken
	case kv.CodeForbidden:
		return rpctypes.ErrGRPCPermissionDenied
	case kv.CodeNotFound:
		return rpctypes.ErrGRPCKeyNotFound
	case kv.CodeCompacted:
		return rpctypes.ErrGRPCCompacted
	case kv.CodeOverloaded:
		return rpctypes.ErrGRPCRequestTooManyRequests
	case kv.CodeDiskFull:
		return rpctypes.ErrGRPCNoSpace
	case kv.CodeTimeout, kv.CodeOutcomeUnknown:
		return rpctypes.ErrGRPCTimeout
	case kv.CodeNoLeader, kv.CodeNotReady:
		if e.Outcome == kv.OutcomeUnknown { // clients take "no leader" to mean that nothing was applied
			return rpctypes.ErrGRPCTimeout
		}
		code = codes.Unavailable
		if e.Code == kv.CodeNoLeader {
			return rpctypes.ErrGRPCNoLeader
		}
	case kv.CodeStandby: // after any other code, clients give up their leases
		code = codes.Unavailable
	case kv.CodeInvalidArgument:
		code = codes.InvalidArgument
	case kv.CodeConflict, kv.CodePreconditionFailed:
		code = codes.FailedPrecondition
	case kv.CodeTooLarge, kv.CodeQuotaExceeded:
		code = codes.ResourceExhausted
	case kv.CodeMethodNotAllowed:
		code = codes.Unimplemented
	case kv.CodeCorruption:
		code = codes.DataLoss
	}
	return status.Error(code, "sett: "+strings.ToValidUTF8(e.Msg, "\uFFFD"))
}

// etcdError is like the function, but reports a read that a limit has rejected as Unavailable, which is the only code after
// which etcd's clients retry. A write keeps "too many requests", which says that it was not applied.
//
// A wait for a leader that the client's deadline has ended is a timeout. The response can overtake the client's own timer.
func (x *exchange) etcdError(err error) error {
	if errors.Is(err, kv.ErrNoLeader) && errors.Is(x.ctx.Err(), context.DeadlineExceeded) {
		return rpctypes.ErrGRPCTimeout
	}
	if e, ok := errors.AsType[*kv.Error](err); ok && e.Code == kv.CodeOverloaded && (!x.method.Write || x.readOnly) {
		return status.Error(codes.Unavailable, "sett: "+e.Msg)
	}
	return etcdError(err)
}

// settError converts a status that a handler has returned to an error for the audit log. Other errors pass unchanged.
func settError(err error) error {
	st, ok := status.FromError(err)
	if !ok {
		return err
	}
	code := kv.CodeInvalidArgument
	switch st.Code() {
	case codes.PermissionDenied:
		code = kv.CodeForbidden
	case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Internal, codes.Unknown, codes.DataLoss:
		code = kv.CodeTimeout // a write may have been applied
	}
	return kv.Errorf(code, "%s", st.Message())
}

// httpStatus returns the status with which the JSON gateway reports an error. etcd's gateway uses the same function.
func httpStatus(code codes.Code) int { return runtime.HTTPStatusFromCode(code) }
