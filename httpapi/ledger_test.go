package httpapi

import (
	"encoding/binary"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/listener"
)

func TestValidTokensTakeLittleMemoryOverHTTP2(t *testing.T) {
	const whole = flagEndHeaders | flagEndStream
	// A window of 0 bytes keeps all responses waiting. The first request shows the token.
	begin := preface + frame(frameSettings, 0, 0, "\x00\x04\x00\x00\x00\x00")
	login := requestFrames(1, whole, "authorization", "Bearer valid")
	rest := func(flags byte, fields ...string) string {
		first := len(requestFrames(1, flags, fields...))
		all := requestFrames(249, flags, fields...)
		// Only the first request fills the table of headers, so it gets a new stream instead of being left out.
		return frame(frameHeaders, flags, 3, all[frameHeaderBytes:first]) + all[first:][len(requestFrames(2, flags, fields...))-first:]
	}
	cookies := slices.Repeat([]string{"cookie", strings.Repeat("c", 3500)}, 70)
	upload := rest(flagEndHeaders, "te", "bad")
	upload = upload[:frameHeaderBytes+int(upload[2])] + strings.Repeat(frame(frameData, 0, 3, strings.Repeat("b", listener.MaxFrameBytes)), 60)
	for name, tt := range map[string]struct {
		conns  int
		frames string
	}{
		"long headers that the server refuses": {2, rest(whole, append(cookies, "te", "bad")...)},
		"responses that nobody reads":          {20, rest(whole)},
		"bodies that nobody reads":             {30, upload},
	} {
		t.Run(name, func(t *testing.T) {
			f := lockedFixture(t)
			f.srv.conns.Ledgers.Max = 2 << 20
			addr := f.listen(t)
			before := liveBytes()
			var all sync.WaitGroup
			for range tt.conns {
				c := dial(t, addr)
				defer c.Close()
				send(t, c, begin+login)
				for header := make([]byte, frameHeaderBytes); header[3] != frameHeaders; {
					if _, err := io.ReadFull(c, header); err != nil {
						t.Fatal(err)
					}
					_, _ = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(header)>>8)) // the next read fails, too
				}
				all.Go(func() {
					// No frame tells that the server has stopped to read. A slow machine can only make this test pass.
					_ = c.SetDeadline(time.Now().Add(500 * time.Millisecond))
					_, _ = io.WriteString(c, tt.frames)
					_, _ = io.Copy(io.Discard, c)
				})
			}
			all.Wait()
			took := liveBytes() - before
			t.Logf("%d connections take %d KiB", tt.conns, took>>10)
			if took > 12<<20 {
				t.Error("that is too much")
			}
			if got := fetch(t, http2Client(t), "PUT http://"+addr+"/v1/kv/k", strings.Repeat("v", 500<<10), "Authorization: Bearer valid"); got != http.StatusCreated {
				t.Errorf("another client: status %d", got)
			}
		})
	}
}

// Without any shared room, a connection still serves many requests at once, and its ledger returns to nothing.
func TestLedgerGivesEverythingBack(t *testing.T) {
	f := lockedFixture(t)
	f.srv.conns.Ledgers.Max = 0
	addr, c := f.listen(t), http2Client(t)
	var all sync.WaitGroup
	for range 40 {
		all.Go(func() {
			for range 5 {
				for _, r := range [][2]string{{"PUT", strings.Repeat("v", 100<<10)}, {"GET", ""}} {
					if got := fetch(t, c, r[0]+" http://"+addr+"/v1/kv/k", r[1], "Authorization: Bearer valid"); got/100 != 2 {
						t.Errorf("%s: status %d", r[0], got)
						return
					}
				}
			}
		})
	}
	all.Wait()
	eventually(t, "all room is free", func() bool { return f.srv.conns.Ledgers.Used() == 0 })
}
