package daemon

import (
	"bufio"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/settkv/sett/config"
)

func TestLogLinesRepeatNoKey(t *testing.T) {
	var out strings.Builder
	log := Process{Stderr: &out}.Options(config.Config{}).Logger
	log.With("id", "a", "id", "b").Info("text", "level", 2, "id", "c", "ts", 3)
	AsEtcd(log).With("ts", 1).Warn("text", "k", 1, "k", 2)
	want := `^\{"time":"[^"]+","level":"INFO","msg":"text","id__":"a","id_":"b","level_":2,"id":"c","ts":3\}
\{"time":"[^"]+","level":"WARN","msg":"text","ts":"[-0-9]+T[:0-9]+\.\d{6}[^"]+",` +
		`"caller":"daemon/loghandler_test.go:\d+","ts_":1,"k_":1,"k":2\}
$`
	if !regexp.MustCompile(want).MatchString(out.String()) {
		t.Errorf("logged:\n%s", &out)
	}
}

func TestStalledLogHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it fails if all goroutines are blocked
		unread, out := io.Pipe()
		defer unread.Close()
		Process{Stderr: out}.Options(config.Config{}).Logger.Info("text")
		if line, err := bufio.NewReader(unread).ReadString('\n'); !strings.Contains(line, `"msg":"text"`) {
			t.Errorf("logged %q: %v", line, err)
		}
	})
}
