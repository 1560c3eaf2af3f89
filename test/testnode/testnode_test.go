package testnode

import "testing"

func TestStartReturnsAnEmptyLeader(t *testing.T) {
	r := Start(t).Replica()
	if l, _ := r.Leader(); l.ID != "n1" || r.Revision() != 1 {
		t.Errorf("leader %+v at revision %d", l, r.Revision())
	}
}
