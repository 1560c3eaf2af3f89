package main

import (
	"regexp"
	"testing"
)

func TestSamplePolicyCoversItsDirectory(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put shop/a 1", regexp.MustCompile(`policy put shop .*`).FindString((&app{}).policyPutCommand().Long))
	token := " --token " + o.run("token create shop-1 --policy shop", exitDone, `\S+`)[0]
	o.do("auth enable")
	o.run("ls shop/"+token, exitDone, "shop/a")
	o.run("export --prefix shop/"+token, exitDone, "shop/a")
	o.run("whoami"+token, exitDone, "shop/.*watch")
}
