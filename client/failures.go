package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// failures has the latest error of each endpoint during one call, or nil for an endpoint that was not tried.
type failures []*kv.Error

// note records an error of endpoint i. A timeout does not replace a node's response, because the last attempt of a call
// often gets too little time.
func (f failures) note(i int, e *kv.Error) {
	if f[i] == nil || f[i].Err != nil || !errors.Is(e, context.DeadlineExceeded) {
		f[i] = e
	}
}

// explain returns the error that says most about the cluster, whatever the order of the endpoints. If no endpoint responded, the
// message has the causes of all. At least one error must have been noted.
func (f failures) explain() *kv.Error {
	list := slices.DeleteFunc(slices.Clone(f), func(e *kv.Error) bool { return e == nil })
	best := *slices.MaxFunc(list, func(a, b *kv.Error) int { return rank(a) - rank(b) })
	if best.Err == nil {
		return &best
	}
	var causes, advice []string
	for _, e := range slices.DeleteFunc(list, func(e *kv.Error) bool { return e.Err == nil }) {
		if e.Code != kv.CodeNotReady || e.HintText == "" { // the endpoint accepted the connection
			causes = append(causes, e.Msg)
			continue
		}
		causes = append(causes, withoutHint(e))
		if advice == nil || e.Hint == kv.HintAuthority { // that node runs, so its advice matters most
			best.Hint, best.HintText = e.Hint, e.HintText
		}
		if !slices.Contains(advice, e.HintText) {
			advice = append(advice, e.HintText)
		}
	}
	best.Msg = strings.Join(causes, "; ")
	if advice != nil {
		best.Msg += ": " + strings.Join(advice, "; ")
	}
	return &best
}

// finalError returns the error to report for a request whose last attempt failed with e. unknown is
// true if the outcome of any attempt is unknown.
func finalError(e *kv.Error, r *apiCall, unknown bool) *kv.Error {
	switch {
	case !unknown || e.Reason == kv.ReasonForgotten: // the latter is unknown already, and no retry can help
		return e
	case e.Code.FromStateMachine() && r.once == "":
		// Without a key the error holds only for the last attempt.
		last := *e
		last.Outcome = kv.OutcomeUnknown
		return &last
	case e.Code.FromStateMachine() && e.Outcome != kv.OutcomeUnknown:
		return e
	}
	text := "the write may have been applied and its response was lost"
	if e.Msg != "" {
		text += " (last: " + withoutHint(e) + ")"
	}
	u := kv.Unknown(e.Err, "%s: retry it, which is safe", text)
	if r.once != "" {
		const advice = "retry it with the idempotency key"
		kept := max(kv.OnceWindow-time.Since(r.doubted), 0).Truncate(time.Second) // by the cluster, from now on
		u = kv.Unknown(e.Err, "%s: %s %s within %s to get its result", text, advice, r.once, kv.FormatDuration(kept))
		u = u.Mark(kv.HintGetResult, advice)
	}
	u.Leader = e.Leader
	return u
}

// withoutHint returns the message of e without the advice at its end.
func withoutHint(e *kv.Error) string {
	if cause, ok := strings.CutSuffix(e.Msg, e.HintText); ok && cause != "" {
		return strings.TrimRight(cause, ":; ")
	}
	return e.Msg
}

// rank orders the errors of retried attempts by how much they say about the cluster. Only an error of the transport has a cause.
func rank(e *kv.Error) int {
	switch {
	case e.Err != nil:
		return 1
	case e.Code == kv.CodeNoLeader:
		return 5
	case e.Code == kv.CodeOverloaded || e.Code == kv.CodeTimeout:
		return 4
	case e.Code == kv.CodeNotReady:
		return 3
	case e.Code == kv.CodeNotFound: // the node lacks the route, which says nothing about a key
		return 0
	}
	return 2
}

// connectAdvice returns the remedy for the error of a connection that could not be opened.
func connectAdvice(err error) (kv.Hint, string) {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return kv.HintAuthority, "trust the node's CA certificate"
	case errors.As(err, new(x509.HostnameError)):
		return kv.HintCertName, "use a name of the node's certificate in the endpoint"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return kv.HintNodeCert, "check the node's certificate and this machine's clock"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return kv.HintScheme, "the node does not use TLS there; begin the endpoint with http://"
	case errors.As(err, new(*net.DNSError)):
		return kv.HintHost, "check the host name in the endpoint"
	case closedAtOnce(err):
		return kv.HintHandshake, "the node may have refused the client certificate; its log says why"
	case refusedCertificate(err):
		return kv.HintClientCert, "use a valid client certificate of the node's tls-client-ca"
	}
	return kv.HintEndpoint, "check that the node runs and the endpoint is correct"
}
