package main

import (
	"strings"

	"github.com/settkv/sett/kv"
)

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
	kv.HintAuthority:    "name the authority that signed the node's certificate with --cacert (or SETT_CACERT)",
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
	if e.Hint == "" || e.Hint == kv.HintGetResult { // that one quotes the last response
		return oldInOwnTerms(e.Msg)
	}
	return e.Msg
}

// flagOf returns the flag that sets a parameter or a field of a request.
func flagOf(param string) string { return "--" + strings.ReplaceAll(param, "_", "-") }

func unknownFlag(param string) string {
	return "the node runs an older version of sett, which does not support " + flagOf(param) + "; upgrade it"
}

// reword replaces the advice for a hint in a result of errorLine, which may quote several errors.
func reword(line string, h kv.Hint, words string) string {
	return strings.Replace(line, hintWords[h], words, 1)
}
