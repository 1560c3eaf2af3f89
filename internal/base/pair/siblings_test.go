package pair

import (
	"reflect"
	"strconv"
	"testing"
	"time"
)

func TestSiblingsAreBoundedAndOutlastTheRoll(t *testing.T) {
	var roll Roll
	var r Record
	now := time.Unix(1, 0)
	for i := range 2 * maxSiblings {
		s := Sibling{ID: strconv.Itoa(i)}
		r.Siblings = r.SiblingsWith(append(roll.Call(s, now), s))
	}
	if len(roll.calls) != maxSiblings || len(r.Siblings) != maxSiblings {
		t.Errorf("the roll has %d standbys, and the record %d", len(roll.calls), len(r.Siblings))
	}
	named := roll.Call(Sibling{ID: "late"}, now.Add(2*rollTime))
	if kept := r.unpaired().SiblingsWith(named); named != nil || !reflect.DeepEqual(kept, r.Siblings) {
		t.Errorf("later the roll has %v, and the record %v", named, kept)
	}
}
