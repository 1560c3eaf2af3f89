package wire

import (
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// ParseETag returns the revision in the ETag of a key, such as "42". It also accepts the tags that proxies make of it when
// they compress a response: W/"42" (nginx), and "42-gzip" or the same with br, zstd or deflate (Apache, Caddy).
func ParseETag(tag string) (kv.Revision, bool) {
	text, quoted := input.UnquoteETag(strings.TrimPrefix(tag, "W/"))
	n, err := strconv.ParseUint(text, 10, 64)
	if !quoted || err != nil || len(text) > 1 && text[0] == '0' {
		return 0, false
	}
	return kv.Revision(n), true
}
