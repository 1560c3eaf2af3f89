package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

func TestHeaderRecordsRequiredTokensWithoutANewField(t *testing.T) {
	for _, node := range []string{"", "n1", "\x00", strings.Repeat("n", 128)} {
		for _, required := range []bool{false, true} {
			want := kv.BackupHeader{Node: node, CreatedAt: time.UnixMilli(1).UTC(), Revision: 2, RequiresTokens: required}
			raw := appendHeader(nil, want)
			if got, err := decodeHeader(raw); err != nil || got != want {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
			old := codec.Decoder{Buf: raw[5*8:]} // as version 0.3.0 reads the texts
			if id, name := old.Bytes(), old.Bytes(); len(id) > 0 || string(name) != node || old.Err != nil || len(old.Buf) > 0 {
				t.Errorf("an older version can't read %x", raw)
			}
		}
	}
}
