package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func TestMissingPreferredLeaderIsReported(t *testing.T) {
	t.Parallel()
	n := openAlone(t, memberConfig(t, "n1", 1))
	sendRequest(t, n, http.MethodPut, "formed")
	_, _, err := n.consensus.Propose(t.Context(), fsm.EncodeSettings(kv.SettingsChange{PreferredLeaders: new("n1,gone")}))
	failOn(t, err)
	for end := time.Now().Add(time.Minute); len(n.fsm.Records()) == 0 && time.Now().Before(end); {
		wait.For(t.Context(), 10*time.Millisecond)
	}
	if got := n.leaderFindings(); len(got) != 1 || !strings.HasSuffix(got[0].Message, ": gone") {
		t.Errorf("the findings are %+v", got)
	}
	stopNode(t, n)
}
