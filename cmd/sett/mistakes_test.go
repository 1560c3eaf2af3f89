package main

import "testing"

func TestLikelyMistakesInAValueAreRefused(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "put k good"},
		{line: "put k -", in: "hello", code: 2, stderr: "leave VALUE out"},
		{line: "append k @FILE", code: 2, stderr: "--file"},
		{line: "put k @missing.json", code: 2, stderr: "add --"},
		{line: "put k @../missing", code: 2, stderr: "--file"},
		{line: "queue add q -", code: 2, stderr: "add --"},
		{line: "put k=v", code: 2, stderr: "not with ="},
		{line: "put k", code: 2, stderr: "standard input is empty"},
		{line: "put -- k", code: 2, stderr: "--file -"},
		{line: "put k", in: "\uFEFFv", code: 2, stderr: "byte order mark"},
		{line: "put k", in: powerShellText("v"), code: 2, stderr: "UTF-16"},
		{line: "put k v\r", code: 2, stderr: "carriage return"},
		{line: "put k\r v", code: 2, stderr: "invisible"},
		{line: "incr k\r", code: 2, stderr: "invisible"},
		{line: "put k v -f FILE", code: 2, stderr: "--file"},
		{line: "get k", out: "good"},

		{line: "put -- k -"},
		{line: "get k", out: "-"},
		{line: "put k @nobody"},
		{line: "put k @alice.example.com"},
		{line: "put k @scope/name"},
		{line: "put k -- @missing.json"},
		{line: "get k", out: "@missing.json"},
		{line: "put k=v", in: "value"},
		{line: "put k "},
		{line: "put k --file -"},
		{line: "put k --file FILE", in: "\uFEFFv"},
		{line: "get k", out: "\uFEFFv"},
	})
}

func TestLikelyMistakesInAPolicyAreRefused(t *testing.T) {
	t.Parallel()
	const wildcard = `{"prefixes":[{"prefix":"a/*","rights":[]}]}`
	runWriteSteps(t, []writeStep{
		{line: "policy put p --allow a/=read --allow a/secrets/*=", code: 2, stderr: "wildcards"},
		{line: "policy put p --allow a/=read --allow /a/secrets/=", code: 2, stderr: "slash"},
		{line: "policy put p --allow a/+/b=read", code: 2, stderr: "wildcards"},
		{line: "policy put p --allow a/=read,b/=write", code: 2, stderr: "once for each prefix"},
		{line: "policy put p --file FILE", in: wildcard, code: 2, stderr: "--yes"},
		{line: "policy put p", code: 2, stderr: "allow nothing"},
		{line: "policy put p --allow shop/=", code: 2, stderr: "allow nothing"},
		{line: "policy put p --allow =read --yes", code: 2, stderr: "--allow-all"},
		{line: "policy put p --allow-all=", code: 2, stderr: "empty"},
		{line: "policy get p", code: 3, stderr: "policy"},

		{line: "policy put p --yes"},
		{line: "policy put p --allow a*=read --yes"},
		{line: "policy put p --allow /registry/=read --allow /registry/secrets/="},
		{line: "policy put p --allow-all read --allow /registry/secrets/="},
		{line: "policy get p -o json", out: `"prefix":""`},
		{line: "policy put p --allow a+b/=READ,Write --allow env=prod/=none --cluster Debug"},
		{line: "policy get p", out: "read,write"},
	})
}

func TestLikelyMistakesInOtherCommandsAreRefused(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "put a*/1 v"},
		{line: "changes --prefix a*", code: 2, stderr: "--match"},
		{line: "undo 2 --yes --prefix a*", code: 2, stderr: "--match"},
		{line: "undo 2 --yes --prefix=", code: 2, stderr: "empty"},
		{line: "watch --prefix a*", code: 2, stderr: "--match"},
		{line: "changes --kind=", code: 2, stderr: "empty"},
		{line: "changes --prefix a* --", out: "a*/1"},
		{line: "quota set a*/ --keys 1", code: 2, stderr: "one directory"},
		{line: "quota set  --keys 1", code: 2, stderr: "all keys"},
		{line: "quota set a/ --keys 1 --bytes=", code: 2, stderr: "--bytes"},
		{line: "quota set a/ --keys 1 --bytes any"},
		{line: "quota set --keys 9 -- "},
		{line: "quota delete ", code: 2, stderr: "all keys"},
		{line: "quota delete -- "},
		{line: "settings set preferred-leaders=", code: 2, stderr: "none"},
		{line: "lock list", code: 2, stderr: "sett ls"},
		{line: "get a*/1 --cacert=", code: 2, stderr: "empty"},
	})
}

func TestAFlagTakesOneValue(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "put a/1 v"},
		{line: "put b/1 v"},
		{line: "del --prefix a/ --prefix=b/", code: 2, stderr: "--prefix is given twice"},
		{line: "export --prefix a/ --prefix b/", code: 2, stderr: "twice"},
		{line: "ls --prefix a/ --prefix b/", code: 2, stderr: "twice"},
		{line: "put k v --ttl 1h --ttl never", code: 2, stderr: "twice"},
		{line: "incr n -1 --min 0 --min -5", code: 2, stderr: "twice"},
		{line: "get a/1 -o raw --output json", code: 2, stderr: "twice"},
		{line: "node inspect --encryption-key-file a --encryption-key-file b", code: 2, stderr: "twice"},
		{line: "ls", out: "a/1\nb/1\n"},

		{line: "changes --prefix a/ --prefix b/ --kind create --kind delete", out: "a/1"},
		{line: "ls --match a* --match b* --reverse --reverse", out: "b/1\na/1\n"},
		{line: "put k v --ttl 1h --ttl 1h"},
		{line: "put --ttl 1h -- --ttl 2h"},
	})
}

func TestAFilterThatMatchesNothingIsNotFound(t *testing.T) {
	t.Parallel()
	const audited = `{"msg":"audit","token":"app","outcome":"applied"}`
	runWriteSteps(t, []writeStep{
		{line: "ls"},
		{line: "queue list"},
		{line: "changes --since 1h", stderr: "no change"},
		{line: "put a/1 v"},
		{line: "ls a/", out: "a/1"},
		{line: "ls b/", code: 3, stderr: "no key matches"},
		{line: "ls a/*", code: 3, stderr: `did you mean "a/"?`},
		{line: "ls --match b*", code: 3, stderr: "no key matches"},
		{line: "ls --count /b/", out: "0"},
		{line: "ls --count a/*", code: 3, stderr: "wildcards"},
		{line: "get --prefix /a", code: 3, stderr: "slash"},
		{line: "rm a/*", code: 3, stderr: "no such key"},
		{line: "changes --prefix b/", code: 3, stderr: "no change"},
		{line: "queue list mial", code: 3, stderr: "no queue"},
		{line: "queue retry mial --all", code: 3, stderr: "dead"},
		{line: "quota delete a/", code: 3, stderr: "quota"},
		{line: "audit --token ap", in: audited, code: 3, stderr: "no request"},
		{line: "audit --token app --refused", in: audited},
	})
}

func TestCompactionBesideAPinFails(t *testing.T) {
	t.Parallel()
	o := newOperator(t, "")
	o.do("settings set undo-window 2d", "put password secret") // the first waits for the feature level
	pin := o.run("pin 2 --ttl 1h", exitDone, `\S+`)[0]
	o.do("del password", "compact 2")
	o.run("compact 3", exitPrecondition, pin)
	o.run("compact now", exitPrecondition, "sett unpin")
	o.do("unpin "+pin, "compact now", "compact now")
}

func TestTouchRenewsTheExpiry(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "touch k 1h", code: 3, stderr: "no such key"},
		{line: "put k v --ttl never"},
		{line: "get k -o table", out: "never"},
		{line: "touch k --ttl 7d", out: "touched at revision"},
		{line: "get k -o json", out: `"value":"v"`},
		{line: "get k -o json", out: `"version":2,"expires_at":`},
		{line: `touch k 1h --if-match "999999"`, code: 4, stderr: "revision"},
		{line: "touch k", code: 2, stderr: "--ttl"},
		{line: "touch k 1h --ttl 2h", code: 2, stderr: "--ttl"},
		{line: "touch k never", code: 2, stderr: "can't remove"},
	})
}

func TestIncrKeepsItsBounds(t *testing.T) {
	t.Parallel()
	const take = `{"if":[{"key":"n","value":{"gt":-3}}],"then":[{"incr":{"key":"n","by":-1,"min":-2}}]}`
	runWriteSteps(t, []writeStep{
		{line: "incr n 9 --max 9 --ttl 1h", out: "9"},
		{line: "get n -o json", out: `"expires_at":`},
		{line: "incr n --max 9", code: 4, stderr: "more than the max of 9"},
		{line: "incr n -10 --min 0", code: 4, stderr: "less than the min of 0"},
		{line: "incr n --min -2 -11", out: "-2"},
		{line: "txn", in: take, code: 4, stderr: "less than the min of -2"},
		{line: "incr n --max=", code: 2, stderr: "--max"},
		{line: "incr n --min 2 --max 1", code: 2, stderr: "greater than max"},
	})
}
