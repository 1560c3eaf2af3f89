package faulttest

import (
	"encoding/json"
	"fmt"
	"strings"
)

// edit stores a key, and opens its editor.
func (x *consoleTest) edit(key, value, params string) {
	x.t.Helper()
	x.api("PUT", keyPath(key)+params, value, "Content-Type", "text/csv")
	x.choose(key)
	x.see(".title", key)
	x.see(".value", value)
	x.click("Edit")
}

func (x *consoleTest) overwrite() {
	x.t.Helper()
	x.await("(document.querySelector('[name=overwrite]').click(), true)")
	x.submit("Save")
}

// The other writer changes the end of the key, which the difference of the values does not show.
func (x *consoleTest) keepsTheExpiryOfAConflict() {
	lease := x.grant("1h")
	for i, c := range []struct{ mine, theirs, want string }{
		{"", "&lease=" + lease, lease}, {"&lease=" + lease, "", "!lease"}, {"&ttl=1h", "", "!expires_at"},
	} {
		key := fmt.Sprint("odd/conflict", i)
		x.edit(key, "first", c.mine)
		x.fill("Value", "mine")
		x.api("PUT", keyPath(key)+c.theirs, "theirs")
		x.click("Save")
		x.overwrite()
		x.stored(key, "mine", c.want)
	}
	x.api("DELETE", "leases/"+lease, "")
}

func (x *consoleTest) createsAKeyWhoseLeaseHasEnded() {
	lease := x.grant("1h")
	x.edit("odd/ended", "first", "&lease="+lease)
	x.api("DELETE", "leases/"+lease, "")
	x.click("Save")
	x.see(".conflict", "deleted")
	x.overwrite()
	x.stored("odd/ended", "first", "!lease")
}

// The file is slow to read, and the browser does not know its type.
func (x *consoleTest) savesTheChosenFile() {
	x.edit("odd/table", "a,b", "")
	x.click("File")
	x.await("File.prototype.arrayBuffer = function () { return new Promise(resolve => window.finishRead = () => resolve(this.slice().arrayBuffer())) }")
	x.upload("table", []byte("c,d,e"))
	x.click("Save")
	x.await("(finishRead(), delete File.prototype.arrayBuffer)")
	x.await("!document.querySelector('dialog')")
	x.stored("odd/table", "c,d,e", "text/csv")
}

// The page has only the beginning of the value, and the revision at which it has read that is gone.
func (x *consoleTest) editsAfterCompaction() {
	value := strings.Repeat(strings.Repeat("x", 59)+"\n", 4400)
	x.put("odd/long", value, "")
	x.visit("#/keys?prefix=odd/l&key=odd/long")
	x.see(".list footer", "Live")
	x.see(".pane", "These are the first")
	x.put("odd/beside", "1", "")
	x.put("odd/beside", "2", "")
	var status struct{ Revision int64 }
	x.c.must(json.Unmarshal([]byte(x.api("GET", "kv?prefix=odd/beside", "")), &status))
	x.api("POST", "compact", fmt.Sprintf(`{"revision":%d}`, status.Revision))
	x.await("(control('Edit').click(), control('Edit').click(), true)")
	x.submit("Save")
	x.stored("odd/long", value, `"version":2`)
	x.click("History")
	x.see(".pane", "are no longer kept")
}

func (x *consoleTest) takesADoubleClickAsOne() {
	x.put("odd/double/key", "v", "")
	x.visit("#/keys?prefix=odd/d")
	x.await("text('.row .name') === 'double/'")
	x.doubleClick("double/")
	x.click("key", "Delete")
	// The second click of a double click can hit the dialog that the first has opened.
	x.await("(control('Delete').dispatchEvent(new MouseEvent('click', {detail: 2, bubbles: true, cancelable: true})), true)")
	x.submit("Cancel")
	x.stored("odd/double/key", "v")
}

func (x *consoleTest) leavesDialogs() {
	const asksBeforeReload = "!dispatchEvent(new Event('beforeunload', {cancelable: true}))"
	x.visit("#/usage")
	x.see("h1", "Usage")
	x.edit("odd/back", "first", "")
	x.await("!" + asksBeforeReload)
	x.await("(history.back(), true)")
	x.await("text('h1') === 'Usage' && !document.querySelector('dialog')")

	x.edit("odd/back", "second", "")
	x.fill("Value", "typed")
	x.await(asksBeforeReload)
	x.await("(history.back(), true)")
	x.see("h1", "Usage")
	x.submit("Save")
	x.stored("odd/back", "typed")
	x.await("!" + asksBeforeReload)
}
