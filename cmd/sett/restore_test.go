package main

import "testing"

func TestRestoreOfPrefixSaysWhatItDid(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put shop/a 1", "put shop/b 1", "put /slash 1", "backup DIR/all",
		"del shop/a", "put shop/b 2", "put billing/a 1", "put billing/b 1")
	o.run("restore DIR/all --dry-run", exitDone, "would add 1, change 1 and delete 2 keys\n$")
	o.run("restore DIR/all --prefix /", exitDone, "added 0, changed 0 and deleted 0 keys\n$")
	o.run("restore DIR/all --prefix billing/ --force", exitDone, "added 0, changed 0 and deleted 2 keys\n$")
	o.run("restore DIR/all --prefix shop/", exitDone, "added 1, changed 1 and deleted 0 keys\n$")
}
