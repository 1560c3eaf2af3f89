package main

import "testing"

func TestWritesWarnAboutLikelyMistakes(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "put k -", in: "hello", stderr: "--file -"},
		{line: "get k", out: "-"},
		{line: "put -- k -"},
		{line: "append k @FILE", stderr: "--file"},
		{line: "put k @nobody"},
		{line: "put k=v", stderr: "not with ="},
		{line: "put k=v", in: "value"},
		{line: "put k", stderr: "the value is empty"},
		{line: "put k v\r", stderr: "carriage return"},
		{line: "put k\r v", stderr: "invisible"},
		{line: "put k v -f FILE", code: 2, stderr: "--file"},

		{line: "set a/1 v"},
		{line: "del --prefix a/*", out: "deleted 0 ", stderr: `did you mean "a/"?`},
		{line: "del --prefix /a", out: "deleted 0 ", stderr: "slash"},
		{line: "export --prefix a/*", stderr: "wildcards"},
		{line: "txn", in: `{"then":[{"incr":{"key":"n"}},{"delete":{"prefix":"a/*"}}]}`, stderr: "wildcards"},
		{line: "rm a/*", code: 3, stderr: "--prefix"},
		{line: "put /a/* v"},
		{line: "delete --prefix /a/*", out: "deleted 1 ", stderr: "sett undo"},

		{line: "policy put p --allow a/=read --allow a/secrets/*=", stderr: "may not forbid"},
		{line: "policy put p --allow a/+/b=read", stderr: "wildcards"},
		{line: "policy put p --allow a/=read,b/=write", stderr: "once for each prefix"},
		{line: "policy put p", stderr: "allows nothing"},
		{line: "policy put p --allow a+b/=READ,Write --allow env=prod/=none --cluster Debug"},
		{line: "policy get p", out: "read,write"},
	})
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
