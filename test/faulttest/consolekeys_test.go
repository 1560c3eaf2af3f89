package faulttest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const shopConfig = `{"currency":"EUR","checkout":{"provider":"card","retries":3,"timeout":"5s"},"regions":["eu-west","us-east"],"maintenance":false,"last_order":9007199254740993}`

func (x *consoleTest) picture() []byte {
	m := image.NewRGBA(image.Rect(0, 0, 240, 160))
	for i := range 240 * 160 {
		m.Set(i%240, i/240, color.RGBA{20, uint8(100 + i/240/40*25), uint8(110 + i%240/40*20), 255})
	}
	var file bytes.Buffer
	x.c.must(png.Encode(&file, m))
	return file.Bytes()
}

// choose opens a key by its address.
func (x *consoleTest) choose(key string) {
	x.t.Helper()
	x.visit("#/keys?key=" + url.PathEscape(key))
}

// The keys appear while the page is open.
func (x *consoleTest) showsValues() {
	x.see(".list footer", "Live")
	x.put("shop/name", "The corner shop", "text/plain")
	x.put("shop/config", shopConfig, "application/json")
	x.put("shop/logo.png", string(x.picture()), "text/html") // the type is not trusted
	x.put("shop/signature", strings.Repeat("\x00\x01\xfe\xffsett", 12), "")
	for _, key := range []string{"flags/new-checkout", "flags/search", "services/web/1", "services/web/2"} {
		x.put(key, "on", "")
	}
	x.click("shop/", "name")
	x.see("pre.text", "The corner shop")
	x.click("logo.png")
	x.await("document.querySelector('.image img').naturalWidth === 240")
	x.inspect("key-image")
	x.click("signature")
	x.see("pre.hex", "00 01 fe ff 73 65 74 74")
	x.inspect("key-binary")
	x.click("config")
	x.see("pre.json", `"last_order": 9007199254740993`, `    "retries": 3,`)
	x.inspect("key-json")
	x.click("Text")
	x.see("pre.text", shopConfig)
}

func (x *consoleTest) editsKeys() {
	x.click("New key")
	x.fill("Key", "shop/name")
	x.fill("Value", "another")
	x.click("Save")
	x.see(".conflict", "Somebody else has written", "The corner shop")
	x.fill("Key", "shop/banner")
	x.fill("Content type", "text/plain")
	x.fill("Expires after", markup)
	x.click("Save")
	x.see("dialog .notice", "xss")
	x.fill("Expires after", "1h")
	x.submit("Save")
	x.stored("shop/name", "The corner shop")
	x.stored("shop/banner", "another", "text/plain", "expires_at")
	x.await("/in (1 h|5\\d min)/.test(text('.attributes'))")

	x.click("Edit")
	x.fill("Value", "Summer sale\nUntil Sunday")
	x.inspect("editor")
	x.put("shop/banner", "Winter sale\nUntil Sunday", "text/plain")
	x.click("Save")
	x.see(".conflict del", "Winter sale")
	x.see(".conflict ins", "Summer sale")
	x.inspect("conflict")
	x.click("Save") // it does nothing until the user agrees
	x.stored("shop/banner", "Winter sale\nUntil Sunday")
	x.overwrite()
	x.stored("shop/banner", "Summer sale\nUntil Sunday")
	x.see(".value", "Summer sale")

	for _, ttl := range []struct{ typed, shown, stored string }{{"50h", "in 2 d", "expires_at"}, {"never", "never", "!expires_at"}} {
		x.click("Expiry")
		x.fill("Expires after", ttl.typed)
		x.submit("Set expiry")
		x.see(".attributes", ttl.shown)
		x.responds(keyPath("shop/banner"), ttl.stored)
	}

	x.click("Delete")
	x.inspect("delete")
	x.api("PUT", keyPath("shop/banner")+"&ttl=1h", "changed")
	x.click("Delete")
	x.see("dialog .notice", "Somebody has changed this key")
	x.submit("Cancel")
	x.see(".value", "changed")
	x.click("Edit")
	x.fill("Value", "still expires")
	x.submit("Save")
	x.stored("shop/banner", "still expires", "expires_at", "!content_type")
	x.see(".value", "still expires")

	x.click("Expiry")
	x.fill("Expires after", "100ms")
	x.submit("Set expiry")
	x.see(".pane", "This key does not exist")
	x.miss(".tree", "banner")
	x.click("History")
	x.see(".history", "Expired")
}

func (x *consoleTest) restoresHistory() {
	x.put("shop/config", strings.Replace(shopConfig, `"retries":3`, `"retries":4`, 1), "application/json")
	x.put("shop/config", strings.NewReplacer(`"retries":3`, `"retries":5`, `"us-east"`, `"us-east","ap-south"`).Replace(shopConfig), "application/json")
	x.choose("shop/config")
	x.see(".title", "shop/config")
	x.click("History")
	x.see(".diff del", `"retries": 4`)
	x.see(".diff ins", `"retries": 5`, "ap-south")
	x.miss(".diff ins, .diff del", "timeout")
	x.inspect("history")
	restoreOldest := func() {
		x.await("(all('.change .button').at(-1).click(), true)")
		x.see("dialog ins", `"retries": 3`)
		x.inspect("restore")
		x.submit("Restore")
		x.stored("shop/config", shopConfig, "application/json")
	}
	restoreOldest()
	x.await("text('.attributes div:nth-child(3) dd') === '4'")
	x.click("Delete")
	x.submit("Delete")
	x.responds(keyPath("shop/config"), "not-found")
	x.see(".history", "Deleted")
	x.await("!control('Edit')")
	restoreOldest()

	for i := range 25 {
		x.put("flags/search", fmt.Sprint(i), "")
	}
	x.visit("#/keys?key=flags/search&tab=history")
	x.click("Show older changes")
	x.await("all('.history > li').length === 26")
}

// Each key is created, found in the tree, and deleted through the page.
func (x *consoleTest) handlesOddKeys() {
	x.visit("#/keys?prefix=odd/")
	x.see(".list .state", "No key has this prefix")
	for _, k := range []struct{ key, typed string }{
		{key: "odd/../x"}, {key: "odd//a/"}, {key: "odd/100%25 %zz?a=b&c+d#e"}, {key: "odd/größe/鍵"}, {key: "odd/" + markup + "/" + markup},
		{"odd/\xff\xfe/\x00\n", `odd/\xff\xfe/\x00\x0a`}, {"odd/\u202egnp", `odd/\xe2\x80\xaegnp`}, {`odd/\x41\n`, `odd/\x5cx41\n`},
		{"odd/a b /  c ", `odd/a b\x20/\x20\x20c\x20`}, {`odd/\xFF`, `odd/\x5cxFF`},
		{key: "odd/" + strings.Repeat("k", 4092)},
	} {
		if k.typed == "" {
			k.typed = k.key
		}
		x.click("New key")
		x.fill("Key", k.typed)
		x.fill("Value", markup)
		x.fill("Content type", markup)
		x.submit("Save")
		x.stored(k.key, markup)
		x.await("text('.title h2') === %s && document.querySelector('.row[aria-selected=true]').title === %s", k.typed, k.typed)
		x.see(".value", markup)
		x.see(".attributes", markup)
		x.click("Delete")
		if strings.Contains(k.key, markup) || len(k.key) > 100 {
			x.inspect("odd-key")
		}
		x.submit("Delete")
		x.responds(keyPath(k.key), "not-found")
	}
	x.fill("Filter by prefix", markup)
	x.await("location.hash.includes('xss')")
}

func (x *consoleTest) keepsOddValues() {
	for contentType, value := range map[string]string{
		"image/svg+xml": `<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>`, "text/html": "<script>alert(1)</script>" + markup,
		"application/json": fmt.Sprintf("{%q:%q}", markup, markup),
	} {
		x.put("odd/page", value, contentType)
		x.choose("odd/page")
		x.see(".attributes", contentType)
		x.see("pre.value", "alert(1)")
		x.await("!document.querySelector('.body :is(img, svg)')")
	}
	x.click("History")
	x.see(".diff", "alert(1)")
	x.inspect("odd-value")

	// An edit changes only what the user has changed.
	big := strings.Repeat("ä", 1_500_000) + "x"
	for i, value := range []string{"", "\ufeffa\r\nb\r\n", "a\r\nb\nc\r", "\x00\xff", big} {
		key := fmt.Sprint("odd/value", i)
		x.put(key, value, "application/octet-stream")
		x.choose(key)
		x.see(".title", key)
		x.click("Edit")
		x.submit("Save")
		x.stored(key, value, `"version":2`, "application/octet-stream")
	}
	x.see(".pane", "These are the first 256 KiB of 2.86 MiB")
	x.click("Download")
	x.c.await(time.Minute, "the download", func(context.Context) error {
		if data, err := os.ReadFile(filepath.Join(x.downloads, "value4")); string(data) != big {
			return fmt.Errorf("it has %d bytes: %w", len(data), err)
		}
		return nil
	})

	x.await("text('.attributes div:nth-child(3) dd') === '2'")
	x.click("Edit")
	x.upload("picture.png", x.picture())
	x.await("control('Content type').value === 'image/png'")
	x.submit("Save")
	x.stored("odd/value4", string(x.picture()), "image/png")
	x.click("New key", "Hex")
	x.fill("Key", `odd/hex\xFE`)
	x.fill("Value", "00 f")
	x.click("Save")
	x.see("dialog .notice", "two hexadecimal digits")
	x.fill("Value", "00 fF")
	x.submit("Save")
	x.stored("odd/hex\xfe", "\x00\xff")
	x.api("DELETE", "kv?prefix=odd/", "")
}

func (x *consoleTest) worksByKeyboard() {
	x.open(x.home.URL + "/console/")
	x.see("h1", "Cluster")
	x.press("Tab", "Enter")
	x.await("document.activeElement.matches('main')")
	x.press("2")
	x.see(".tree", "services/")
	x.press("/")
	x.write("serv")
	x.press("Enter")
	x.await("text('.row .name') === 'services/'")
	x.press("ArrowDown", "ArrowRight")
	x.see(".tree", "web/")
	x.press("ArrowDown", "Enter")
	x.await("all('.row[aria-level=\"3\"] .file').length === 2")
	x.press("End", "Enter")
	x.see(".title", "services/web/2")
	x.see(".value", "on")

	x.press("e")
	x.await("document.activeElement === control('Value')")
	x.press("End", "l", "y", "Escape")
	x.see("dialog", "Discard your changes?")
	x.press("Enter") // the focus is on Cancel
	x.await("document.querySelectorAll('dialog').length === 1")
	x.press("Control+Enter")
	x.see(".value", "only")
	x.await("document.activeElement === control('Keys') && !document.querySelector('dialog')")

	x.press("n", "3", "Enter")
	x.see(".title", "services/web/3")
	x.await("control('Delete') && !document.querySelector('dialog')")
	x.press("Delete", "Tab", "Enter")
	x.see(".pane", "This key does not exist")
	x.await("all('.row').length === 4 && !document.querySelector('dialog')")
	x.press("Home", "ArrowLeft")
	x.await("text('.row .name') === 'services/'")
}

// The load floods the watch, so the page must find the keys without its events.
func (x *consoleTest) pagesBigDirectories() {
	x.visit("#/keys")
	x.see(".tree", "shop/")
	x.load("events/%05d", 12_000, 1)
	x.see(".tree", "12K")
	x.click("events/")
	x.see(".tree", "00000")
	x.await("(document.querySelector('.tree').scrollTop = 1e6) && all('.row').length < 200 && text('.tree').includes('00499')")
	x.click("Show more…")
	x.see(".tree", "00500")
	x.fill("Filter by prefix", "events/1199")
	x.await("all('.row').length === 10 && text('.tree').includes('11999')")
	x.api("DELETE", "kv?prefix=events/&atomic=0", "")
	x.see(".list .state", "No key has this prefix")
}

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

func (x *consoleTest) asksBeforeBreakingJSON() {
	const valid, broken = "true", "ture"
	x.edit("odd/flags", valid, "")
	x.fill("Value", broken)
	x.click("Save")
	x.see(".conflict", "valid JSON, and yours is not")
	x.click("Save") // it does nothing until the user agrees
	x.stored("odd/flags", valid)
	x.fill("Value", "false")
	x.submit("Save")
	x.stored("odd/flags", "false")

	x.edit("odd/forced", valid, "")
	x.fill("Value", broken)
	x.click("Save")
	x.await("(document.querySelector('[name=broken]').click(), true)")
	x.submit("Save")
	x.stored("odd/forced", broken)
}
