package kv

import (
	"testing"
	"time"
)

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, key string
		want         bool
	}{
		{"a", "a", true}, {"a", "ab", false}, {"*", "\xff/", true}, {"a*a", "a", false}, {"a*a", "aa", true}, {"**b", "b", true},
		{"/r/*/shop/*", "/r/services/specs/shop/web", true}, {"/r/*/shop/*", "/r/pods/shop2/web", false}, {"*ab*b", "ab", false},
		{`a\*`, "a*", true}, {`a\*`, "ab", false}, {`a\\*`, `a\b`, true}, {`a\`, `a\`, true}, {"a?", "ab", false},
	} {
		if got := (&Selection{Patterns: []string{"other", c.pattern}}).Matcher()(c.key); got != c.want {
			t.Errorf("%q matches %q: %t", c.pattern, c.key, got)
		}
	}
	both := (&Selection{Prefixes: []string{"a/", "b/"}, Patterns: []string{"*.json"}}).Matcher()
	if !both("b/x.json") || both("c/x.json") || both("a/x") {
		t.Error("a key must meet a prefix and a pattern")
	}
}

func TestLowerRetentionLowersTheUndoWindow(t *testing.T) {
	const day = 24 * time.Hour
	for want, c := range map[time.Duration]SettingsChange{
		time.Minute: {HistoryRetention: new(time.Minute)},
		day:         {HistoryRetention: new(time.Hour)},
		2 * day:     {HistoryRetention: new(time.Minute), UndoWindow: new(2 * day)},
	} {
		if got := c.Apply(ClusterSettings{HistoryRetention: time.Hour, UndoWindow: day}).UndoWindow; got != want {
			t.Errorf("the window is %v, want %v", got, want)
		}
	}
}
