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
	x.retriesDeadJobs()
	x.fill("Open a queue by name", "a/b/take")
	x.press("Enter")
	x.see("main", "Queue a/b/take", "No worker has a job")
	x.api("DELETE", "kv?prefix=shop/mail/_", "")
}

// retriesDeadJobs begins and ends in the view of the queue shop/mail.
func (x *consoleTest) retriesDeadJobs() {
	for _, id := range []string{"a", "b"} {
		x.api("PUT", "kv/shop/mail/_dead/"+id, "v")
	}
	x.api("PUT", "kv/shop/mail/_fail/a", "no such user "+markup)
	x.see("main", "2 dead", "no such user "+markup, "No attempts left")
	x.inspect("dead jobs")
	x.click("Retry a")
	x.click("Retry")
	x.see("main", "3 waiting", "1 dead")
	x.click("Retry all")
	x.click("Retry")
	x.see("main", "4 waiting", "0 dead")
}
