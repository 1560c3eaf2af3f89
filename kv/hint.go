package kv

import (
	"fmt"
	"strings"
)

// Hint names the remedy or the parameter that the message of an Error mentions. A front end uses it to replace that part
// of the message by words of its own, such as the name of a flag. Most errors have none.
type Hint string

// The hints of nodes.
const (
	HintToken        Hint = "token"             // send a valid token
	HintRetryLater   Hint = "retry-later"       // wait for Error.RetryAfter
	HintReadiness    Hint = "readiness"         // ask the node why it is not ready
	HintSameKey      Hint = "same-key"          // retry with the same idempotency key
	HintTimeout      Hint = "timeout"           // give the request a longer timeout
	HintPages        Hint = "pages"             // delete the range in pages
	HintForce        Hint = "force"             // force the change of members, at the cost of the quorum
	HintLimits       Hint = "limits"            // raise the cluster's limits of size
	HintParam        Hint = "parameter"         // change the parameter Error.Param
	HintUnknownParam Hint = "unknown-parameter" // the node does not know the parameter Error.Param
	HintUnknownRoute Hint = "unknown-route"     // the node does not know the request
	HintJSON         Hint = "json"              // correct the JSON, at the pointer Error.Param if that is set
)

// The hints of the Go client.
const (
	HintEndpoint   Hint = "endpoint"           // check that a node runs at the endpoint
	HintAuthority  Hint = "authority"          // trust the authority of the node's certificate
	HintHost       Hint = "host"               // correct the host name in the endpoint
	HintScheme     Hint = "scheme"             // begin the endpoint with http://
	HintCertName   Hint = "certificate-name"   // use a name that the node's certificate has
	HintNodeCert   Hint = "node-certificate"   // check the node's certificate and the clock
	HintClientCert Hint = "client-certificate" // show a valid client certificate
	HintHandshake  Hint = "handshake"          // the node closed the connection, perhaps because of the client certificate
	HintMoreTime   Hint = "more-time"          // give the call a later deadline
	HintGetResult  Hint = "get-result"         // retry with the idempotency key that the message names
)

// Advise appends the advice text to the message, marks it as the wording of h, and returns e.
func (e *Error) Advise(h Hint, text string) *Error {
	e.Msg += "; " + text
	return e.Mark(h, text)
}

// Mark records that text, which is a part of the message, is the wording of h. It returns e.
func (e *Error) Mark(h Hint, text string) *Error {
	e.Hint, e.HintText = h, text
	return e
}

// MarkParam records that text, which is a part of the message, stands for the parameter name. It returns e.
func (e *Error) MarkParam(name, text string) *Error {
	e.Param = name
	return e.Mark(HintParam, text)
}

// Restate replaces the whole message, and removes the hint and the parameter, which describe the old one. It returns e.
func (e *Error) Restate(format string, args ...any) *Error {
	e.Msg = fmt.Sprintf(format, args...)
	e.Hint, e.HintText, e.Param = "", "", ""
	return e
}

// Reword replaces the wording of the hint in the message by text.
func (e *Error) Reword(text string) {
	if e.HintText != "" {
		e.Msg, e.HintText = strings.Replace(e.Msg, e.HintText, text, 1), text
	}
}
