package pair

import (
	"slices"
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
		if r.Unconfirmed != (i >= maxSiblings) || len(r.Siblings) != min(i+1, maxSiblings) {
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

func TestStandbyAndItsCopyAreEnrolledOnce(t *testing.T) {
	var source Record
	west, clone := Sibling{"west", []string{"http://a"}}, Sibling{"west", []string{"http://b"}}
	if !source.Enroll(west) || !source.Enroll(clone) || source.Enroll(west) || source.Enroll(clone) {
		t.Errorf("each must change the source exactly once: %v", source.Standbys)
	}
	r := Record{Phase: kv.StandbyFollowing}
	r.Meet(west.ID, source.FamilyFor(west.ID))
	if got := r.Rivals(west); len(got) != 1 || !slices.Equal(got[0].Source.Endpoints, clone.Endpoints) {
		t.Errorf("the rivals are %v, want the copy", got)
	}
	probe := west.ProbeFor(west.ID).Header()
	if Means(probe, "west", "a") || Means(probe, "west", "http://a") || !Means(probe, "west", "b") {
		t.Errorf("the probe %q must mean the copy, and only that", probe)
	}
}
