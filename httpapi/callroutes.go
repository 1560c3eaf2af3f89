package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
)

// callRoutes has the routes that the calls of a batch may use.
type callRoutes struct {
	byPath, byQuery route
	jobs            map[string]*route // by the last element of the path
}

// newCallRoutes returns the two routes of a key, and the routes of table that change one job.
func newCallRoutes(byPath, byQuery route, table []route) *callRoutes {
	c := &callRoutes{byPath: byPath, byQuery: byQuery, jobs: map[string]*route{}}
	c.byPath.listParams()
	c.byQuery.listParams()
	for _, rt := range table {
		action := strings.TrimPrefix(rt.path, queuePath+"/")
		if !slices.Contains([]string{"add", "take", "finish", "release", "extend"}, action) {
			continue
		}
		if e := rt.methods[http.MethodPost]; e.waits {
			e.handle = withoutWait(e.handle)
			rt.methods = map[string]endpoint{http.MethodPost: e}
		}
		rt.listParams()
		c.jobs[action] = &rt
	}
	return c
}

// withoutWait rejects a take that may wait. It would keep the memory and the slot of its batch for that long.
func withoutWait(take handler) handler {
	return func(ctx context.Context, x *exchange) error {
		if wait, err := x.params.wait(); err == nil && wait != 0 {
			return badParam("timeout", "a take in a batch can't wait for a job; give timeout=0, or send it alone")
		}
		return take(ctx, x)
	}
}

// find returns the route of a call whose URL is parsed, or nil.
func (c *callRoutes) find(l *line) *route {
	switch {
	case strings.HasPrefix(l.Path, keyPrefix):
		return &c.byPath
	case strings.HasPrefix(l.Path, rangePath+"?"):
		return &c.byQuery
	case !strings.HasPrefix(l.Path, queuePrefix):
		return nil
	}
	rest := strings.TrimPrefix(l.url.EscapedPath(), queuePrefix)
	if slash := strings.LastIndexByte(rest, '/'); slash > 0 {
		return c.jobs[rest[slash+1:]]
	}
	return nil
}
