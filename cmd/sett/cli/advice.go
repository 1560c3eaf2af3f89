package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/settkv/sett/kv"
)

const orInit = "; for a secure cluster, run sett init with its secret"

// hintWords has the advice for each hint in terms of flags and variables. Nodes word it in terms of HTTP, and package client
// in terms of Go.
var hintWords = map[kv.Hint]string{
	kv.HintToken:        "set SETT_TOKEN, or give it with --token",
	kv.HintRetryLater:   "wait a moment before you retry",
	kv.HintReadiness:    "sett status shows the state of each node",
	kv.HintSameKey:      "a retry is safe if both runs have the same --idempotency-key",
	kv.HintTimeout:      "--timeout (or SETT_TIMEOUT) sets the time limit",
	kv.HintPages:        "sett del --prefix with --paged deletes a range in pages",
	kv.HintForce:        "bring the others back first; with --force the cluster stops until they are back",
	kv.HintLimits:       "max-key-bytes, max-value-bytes, max-request-bytes",
	kv.HintUnknownRoute: "the nodes at --endpoints run an older version of sett, which lacks this command; upgrade them",
	kv.HintEndpoint:     "check that the node runs, and --endpoints (or SETT_ENDPOINTS)",
	kv.HintAuthority:    "give the node's CA certificate with --cacert (or SETT_CACERT)" + orInit,
	kv.HintClientCert:   "use a valid client certificate of the node's tls-client-ca, with --cert and --key",
	kv.HintHandshake:    "the node may require a client certificate (--cert and --key), or have refused it; its log says why",
	kv.HintMoreTime:     "try again, or allow more time with --timeout",
	kv.HintGetResult:    "retry it with --idempotency-key",
}

// inOwnTerms returns the message of e for the user of the command line.
func inOwnTerms(e kv.Error) string {
	switch words, known := hintWords[e.Hint]; {
	case known:
		e.Reword(words)
	case e.Hint == kv.HintParam:
		e.Reword(flagOf(e.Param))
	case e.Hint == kv.HintUnknownParam:
		e.Reword(unknownFlag(e.Param))
	}
	return e.Msg
}

// flagOf returns the flag that sets a parameter or a field of a request.
func flagOf(param string) string { return "--" + strings.ReplaceAll(param, "_", "-") }

func unknownFlag(param string) string {
	return "the node runs an older version of sett, which does not support " + flagOf(param) + "; upgrade it"
}

// Reword replaces the advice for a hint in a result of Line, which may quote several errors.
func Reword(line string, h kv.Hint, words string) string {
	return strings.Replace(line, hintWords[h], words, 1)
}

// Line returns an error as one line for people. It leaves out the code and the internal cause of a kv.Error, and words its
// advice in terms of the command line.
func Line(err error) string {
	text := err.Error()
	if e, ok := errors.AsType[*kv.Error](err); ok {
		before, after, wrapped := strings.Cut(text, e.Error())
		text = cmp.Or(inOwnTerms(*e), strings.ReplaceAll(string(e.Code), "-", " "))
		if e.Code == kv.CodePreconditionFailed && e.CurrentRevision == 0 { // nodes name any other revision themselves
			text += " (the key's revision is 0)"
		}
		if e.Line != 0 {
			text += fmt.Sprintf("; lines loaded before it: %d", e.Applied)
		}
		if wrapped {
			text = before + text + after
		}
	}
	return OneLine(text)
}

// Counted returns n with a noun, such as "1 key" or "2 keys".
func Counted[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// OneLine joins the lines of text.
func OneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}

// DidYouMean returns the part of a message that suggests a name, or "" if the name is "".
func DidYouMean(name string) string {
	if name == "" {
		return ""
	}
	return " (did you mean " + name + "?)"
}
