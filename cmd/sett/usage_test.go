package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestUsageAndQuotas(t *testing.T) {
	long.Test(t)
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	run := func(args ...string) string {
		out, err := program(t, append(args, "--endpoints", "http://"+addr, "--timeout", "30s")...).CombinedOutput()
		if err != nil {
			return "failed: " + string(out)
		}
		return string(out)
	}
	for _, c := range []struct{ args, want string }{
		{"put shop/cart/1 v", ""}, {"put shop/k v", ""}, {"put other v", ""},
		{"usage --output raw", "\"\"\t3\t25\tany\tany\n\"shop/\"\t2\t19"},
		{"usage --depth 0", "BYTES  KEY QUOTA  BYTE QUOTA\n\"\"         3     25     none       none"},
		{"quota set shop/ --keys 2 --bytes 1KiB", ""},
		{"quota list --output json", `"prefix":"shop/"`},
		{"put shop/more v", "failed: sett: "}, {"put shop/k vv", ""}, {"del shop/k", ""}, {"put shop/more v", ""},
		{"usage shop/ --depth 2 --output raw", "\"shop/cart/\"\t1\t12\tany"},
		{"quota delete shop/", ""}, {"put shop/k v", ""},
		{"quota set shop --keys 1", "is not a directory"}, {"quota set shop/", "needs --keys or --bytes"}, {"usage --depth 9", "not a number from 0 to 3"},
	} {
		if got := run(strings.Fields(c.args)...); !strings.Contains(got, c.want) || c.want == "" && strings.HasPrefix(got, "failed") {
			t.Errorf("sett %s: %s, want %q", c.args, got, c.want)
		}
	}
}
