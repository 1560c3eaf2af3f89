package kv

import "testing"

func TestRestateLeavesNoStaleHint(t *testing.T) {
	got := NotApplied(CodeInvalidArgument, "the limit is 0").MarkParam("limit", "the limit").Restate("line %d is bad", 3)
	if want := NotApplied(CodeInvalidArgument, "line 3 is bad"); *got != *want {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
