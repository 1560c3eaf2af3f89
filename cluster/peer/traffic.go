package peer

import "cmp"

// Traffic counts what has passed between this node and one server, on connections of all kinds. TLS adds to the bytes.
type Traffic struct{ SentBytes, ReceivedBytes, FailedDials uint64 }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(uint64(n))
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.sent.Add(uint64(n))
	return n, err
}

// countLocked adds the bytes of c to its server in all, if all has that server.
func (c *conn) countLocked(all map[string]Traffic) {
	if c.streams == nil { // the handshake may still be writing c.from
		return
	}
	server := cmp.Or(c.to.Server, c.from)
	if t, ok := all[server]; ok {
		t.SentBytes += c.sent.Load()
		t.ReceivedBytes += c.received.Load()
		all[server] = t
	}
}

func (p *Port) countFailedDial(server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t, ok := p.past[server]; ok {
		t.FailedDials++
		p.past[server] = t
	}
}

// Traffic returns the counters of the given servers, and forgets those of all others. The counters of a server leave out the
// connections that had ended before the first call that named it.
func (p *Port) Traffic(servers []string) map[string]Traffic {
	p.mu.Lock()
	defer p.mu.Unlock()
	past, all := map[string]Traffic{}, map[string]Traffic{}
	for _, s := range servers {
		past[s], all[s] = p.past[s], p.past[s]
	}
	p.past = past
	for c := range p.conns {
		c.countLocked(all)
	}
	return all
}
