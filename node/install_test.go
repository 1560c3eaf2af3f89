package node

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestReadinessNamesAFailedInstall(t *testing.T) {
	t.Parallel()
	leader, follower := openAlone(t, memberConfig(t, "n1", 1)), openAlone(t, memberConfig(t, "n2", 3, "127.0.0.1:1"))
	defer stopNode(t, leader)
	defer stopNode(t, follower)
	sendRequest(t, leader, http.MethodPut, "v")
	_, err := leader.consensus.Snapshot(t.Context())
	failOn(t, err)
	list, err := leader.store.Raft().List()
	failOn(t, err)
	m, stream, err := leader.store.Raft().Open(list[0].ID)
	failOn(t, err)
	defer stream.Close()
	sink, err := follower.store.Raft().Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, nil)
	failOn(t, err)
	_, err = io.CopyN(sink, stream, m.Size-1)
	failOn(t, err)
	cause := strings.TrimPrefix(sink.Close().Error(), "install snapshot: ")

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+follower.HTTPAddr()+"/readyz", nil)
	failOn(t, err)
	resp, err := http.DefaultClient.Do(req)
	failOn(t, err)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), cause) {
		t.Errorf("/readyz lacks %q: %s, %v", cause, body, err)
	}
}
