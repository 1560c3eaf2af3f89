package faulttest

import "net/url"

func (x *consoleTest) showsQueues() {
	x.click("Queues")
	x.see("main", "No queue was found")
	for range 3 {
		x.api("POST", "queues/shop/mail/add", "v")
	}
	x.api("POST", "queues/shop/mail/take?ttl=1h&worker="+url.QueryEscape(markup), "")
	x.see("tbody", "shop/mail")
	x.inspect("queues")
	x.click("shop/mail")
	x.see("main", "2 waiting", "1 taken", "0 dead", markup)
	x.inspect("queue")
	x.fill("Open a queue by name", "a/b/take")
	x.press("Enter")
	x.see("main", "Queue a/b/take", "No worker has a job")
	x.api("DELETE", "kv?prefix=shop/mail/_", "")
}
