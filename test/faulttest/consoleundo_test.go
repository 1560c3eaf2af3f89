package faulttest

import (
	varint "encoding/binary"
	"strings"
)

func (x *consoleTest) undoesADeletedFolder() {
	x.load("orders/open/%04d", 1204, 10)
	x.put("orders/open/"+markup, "v", "")
	x.choose("orders/open/0000")
	x.click("Search within names")
	x.fill("Part of a name", "EN/011")
	x.click("Search")
	x.see("dialog", "Found 10 of", "orders/open/0119")
	x.inspect("search")
	x.submit("orders/open/0117")
	x.see(".pane h2", "orders/open/0117")

	x.click("Delete the folder orders/open/")
	x.see("dialog", "1,205 keys", markup)
	x.inspect("delete-folder")
	x.put("orders/open/unseen", "v", "")
	x.click("Delete")
	x.see("dialog", "nothing was deleted", "1,206 keys")
	x.submit("Delete")
	x.responds("kv?prefix=orders/", `"count":0`)
	x.put("orders/open/0007", "later", "")

	x.click("Changes")
	x.see("tbody", "Deleted 1,206 keys", "admin", markup)
	x.inspect("changes")
	x.click("Deleted")
	x.see("tbody tr:first-child", "Deleted 1,206 keys")
	x.click("Undo revision " + x.read("tbody tr:first-child strong"))
	x.see("dialog", "1,205 keys would return", "orders/open/0007", "changed again since")
	x.see("dialog .diff ins", "vvvvvvvvvv")
	x.inspect("undo")
	x.click("Undo only a part")
	x.submit("Undo")
	x.stored("orders/open/0007", "later")
	x.responds("kv?prefix=orders/&count_only=1", `"count":1206`)
	x.click("All")
	x.see("tbody tr:first-child", "Created 1,205 keys", "admin, undo")
	x.filtersByTimeAndPreviewsValues()
	x.api("DELETE", "kv?prefix=orders/", "")
}

func (x *consoleTest) filtersByTimeAndPreviewsValues() {
	key := "orders/" + strings.Repeat("long", 60)
	x.put(key, "right", "")
	x.put(key, markup, "")
	x.see("tbody tr:first-child", "Changed", key)
	shown := x.read("tbody tr:first-child .time")
	for _, step := range []struct{ field, text, want string }{
		{"Until", "yesterday 14:00", "No change matches"}, {"Until", "soon", "is no time"},
		{"Until", "1h", "No change matches"}, {"Until", "2030-02-30", "does not exist"},
		{"Until", shown, key}, {"Since", "25:00", "does not exist"}, {"Since", shown, key},
	} {
		x.fill(step.field, step.text)
		x.press("Enter")
		x.see("main", step.want)
	}
	x.inspect("changes-by-time")
	x.click("Undo revision " + x.read("tbody tr:first-child strong"))
	x.see("dialog .diff del", markup)
	x.see("dialog .diff ins", "right")
	x.inspect("undo-values")
	x.submit("Undo")
	x.stored(key, "right")
}

// message returns a field of protobuf that consists of parts.
func message(number uint64, parts ...string) string {
	content := strings.Join(parts, "")
	return string(varint.AppendUvarint(varint.AppendUvarint(nil, number<<3|2), uint64(len(content)))) + content
}

func (x *consoleTest) showsObjectsOfKubernetes() {
	const key = "/registry/pods/shop/web-0"
	pod := func(image string) string {
		meta := message(1, message(1, "web-0"), message(2), message(3, "shop"), message(8, "\x08\x80\xe2\xcf\xaa\x06"), message(11, message(1, "app"), message(2, markup)))
		spec := message(2, message(2, message(1, "web"), message(2, image)), message(99, message(1, "newer")))
		return "k8s\x00" + message(1, message(1, "v1"), message(2, "Pod")) + message(2, meta, spec)
	}
	x.put(key, pod("nginx:1.27"), "")
	x.put(key, pod("nginx:1.28"), "")
	x.choose(key)
	x.see("pre.value", "kind: Pod\nmetadata:\n  name: web-0\n  namespace: shop\n  creationTimestamp: 2023-11-14T22:13:20Z", "app: "+markup, "- name: web", "99:\n    1: newer")
	x.inspect("key-kubernetes")
	x.click("History")
	x.see(".diff del", "image: nginx:1.27")
	x.see(".diff ins", "image: nginx:1.28")
	x.inspect("history-kubernetes")
	x.put(key, pod("truncated")[:40], "")
	x.choose(key)
	x.see("pre.hex", "6b 38 73 00")
	x.api("DELETE", keyPath(key), "")
}
