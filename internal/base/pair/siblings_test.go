package pair

import (
	"strconv"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestStandbyBeyondTheLimitNeedsAConfirmation(t *testing.T) {
	var source Record
	for i := range 2 * maxSiblings {
		s := Sibling{ID: strconv.Itoa(i)}
		source.Enroll(s)
		r := Record{Phase: kv.StandbyFollowing, Copied: true}
		r.Meet(s.ID, source.FamilyFor(s.ID))
		r.NoteForce(time.Unix(1, 0))
		if r.Unconfirmed != (i >= maxSiblings) || len(r.Siblings) != min(i, maxSiblings) {
			t.Errorf("standby %d has %d siblings; unconfirmed: %t", i, len(r.Siblings), r.Unconfirmed)
		}
	}
	if source.Enroll(Sibling{ID: "0"}) || !source.Enroll(Sibling{ID: "0", Endpoints: []string{"new"}}) {
		t.Error("a full source must store the new address of a standby, and nothing else")
	}
}

func TestSourceForgetsItsStandbysOnlyIfItIsFull(t *testing.T) {
	var source Record
	for i := range maxSiblings {
		source.Forget()
		if len(source.Standbys) != i {
			t.Fatalf("the source has %d of %d standbys", len(source.Standbys), i)
		}
		source.Enroll(Sibling{ID: strconv.Itoa(i)})
	}
	source.Forget()
	if !source.Enroll(Sibling{ID: "new"}) {
		t.Error("the source has no room for a standby")
	}
}
