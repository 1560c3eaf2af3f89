package main

import "testing"

func TestTxnAndDelFailWithoutTheirWork(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	run := matching(t, "SETT_ENDPOINTS="+addr, "SETT_TIMEOUT=1m")
	const ifAbsent, put = `{"if":[{"key":"a*","exists":false}],`, `[{"put":{"key":"a*","value":"v"}}]`
	run("txn <"+ifAbsent+`"then":`+put+`}`, exitDone, `"succeeded":true`)
	run("txn <"+ifAbsent+`"then":`+put+`}`, exitPrecondition, `"succeeded":false`)
	run("txn <"+ifAbsent+`"else":[{"get":{"key":"a*"}}]}`, exitPrecondition, `"value":"v"`)
	run(`txn <{"then":[{"txn":`+ifAbsent+`"then":`+put+`}}]}`, exitPrecondition, "nothing was changed")
	run("txn <"+ifAbsent+`"else":`+put+`}`, exitDone, `"succeeded":false`)

	const deleteStar = ` <{"then":[{"delete":{"prefix":"a*"}}]}`
	run("txn"+deleteStar, exitUsage, "no wildcards.*--force")
	run("del --prefix a --match ab", exitNotFound, "no key matches")
	run("del --prefix b --dry-run", exitNotFound, "no key matches")
	run("del --prefix a --dry-run", exitDone, `a\*`)
	run("txn --force"+deleteStar, exitDone, `"deleted":1`)
}
