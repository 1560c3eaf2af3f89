package pair

import (
	"errors"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestRestoredStandbyKeepsItsFindingThroughASwitch(t *testing.T) {
	var r Record
	r.NoteRestore()
	o := Order{Step: kv.SwitchDrain, Fence: Fence{Standby: "west", Number: 1, Back: &kv.StandbySource{}}}
	if _, err := r.Obey(2, o); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("the fence of a planned switch: %v", err)
	}
	r.Enroll(Sibling{ID: "west"})
	var west Record
	west.Meet("west", r.FamilyFor("west"))
	if west.Enrolled {
		t.Error("a forced standby of the restored cluster would look healthy")
	}
}

func TestSourceStaysTheWriterAfterARestoreFromItsStandby(t *testing.T) {
	var r Record
	r.Enroll(Sibling{ID: "west"})
	if r.NoteRestore() || r.Restored {
		t.Error("the source would lose its clients")
	}
}
