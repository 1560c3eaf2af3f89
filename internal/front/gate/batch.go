package gate

import "time"

// Carry turns an admitted call into the envelope of other calls. Each of those counts for the limits by itself, so Carry gives
// back the envelope's request, and n of its bytes that they will count again.
func (c *Call) Carry(n int) {
	c.carries = true
	if l := c.g.cfg.Limits; l.Requests > 0 || l.Bytes > 0 {
		c.g.clients.each(c.names, func(u *client, now time.Time) {
			u.requests.take(now, -1)
			u.bytes.take(now, -n)
		})
	}
}
