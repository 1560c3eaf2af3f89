package kv

import (
	"encoding/json"
	"slices"
	"strings"
)

const (
	// MaxPolicyRanges bounds the ranges of a policy, and maxRangeBytes their starts and ends together.
	MaxPolicyRanges = 5000
	maxRangeBytes   = 256 << 10
)

// RangeRule gives permissions on a range of keys. Unlike a Rule, it forbids nothing.
type RangeRule struct {
	Range  Range
	Rights []Permission // the permissions
	// Unbounded allows an empty Start or End. It is for Policy.CheckScope, and is not stored.
	Unbounded bool
}

// rangeRuleJSON is part of the log and of the data store.
type rangeRuleJSON struct {
	Start  []byte       `json:"Start"`
	End    []byte       `json:"End"`
	Rights []Permission `json:"Rights"`
}

// MarshalJSON implements json.Marshaler.
func (r RangeRule) MarshalJSON() ([]byte, error) {
	return json.Marshal(rangeRuleJSON{[]byte(r.Range.Start), []byte(r.Range.End), r.Rights})
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *RangeRule) UnmarshalJSON(b []byte) error {
	var f rangeRuleJSON
	err := UnmarshalStrict(b, &f)
	*r = RangeRule{Range: Range{string(f.Start), string(f.End)}, Rights: f.Rights}
	return err
}

func checkRanges(rules []RangeRule) error {
	if len(rules) > MaxPolicyRanges {
		return NotApplied(CodeInvalidArgument, "the policy has %d ranges; at most %d are allowed, so use several policies", len(rules), MaxPolicyRanges)
	}
	seen, bytes := map[Range]bool{}, 0
	for _, r := range rules {
		switch bytes += len(r.Range.Start) + len(r.Range.End); {
		case bytes > maxRangeBytes:
			return NotApplied(CodeInvalidArgument, "the ranges of the policy have more than %d bytes; use several policies", maxRangeBytes)
		case r.Range.Empty():
			return NotApplied(CodeInvalidArgument, "the range from %.200q to %.200q has no keys; its end must follow its start", r.Range.Start, r.Range.End)
		case seen[r.Range]:
			return NotApplied(CodeInvalidArgument, "the policy names the range from %.200q to %.200q twice", r.Range.Start, r.Range.End)
		}
		seen[r.Range] = true
		if err := checkPermissions(r.Rights, keyPermissions); err != nil {
			return err
		}
	}
	return nil
}

// with adds rules to g, and returns it.
func (g grants) with(rules []RangeRule) grants {
	if len(rules) == 0 {
		return g
	}
	for _, r := range rules {
		for _, permission := range r.Rights {
			g[permission] = append(g[permission], r.Range)
		}
	}
	for permission, ranges := range g {
		g[permission] = MergeRanges(ranges)
	}
	return g
}

// MergeRanges sorts ranges, and joins those that overlap or touch. None may be empty.
func MergeRanges(ranges []Range) (merged []Range) {
	slices.SortFunc(ranges, func(a, b Range) int { return strings.Compare(a.Start, b.Start) })
	for _, r := range ranges {
		switch last := len(merged) - 1; {
		case last < 0 || merged[last].End != "" && merged[last].End < r.Start:
			merged = append(merged, r)
		case merged[last].End != "" && (r.End == "" || r.End > merged[last].End):
			merged[last].End = r.End
		}
	}
	return merged
}

// Granted returns the ranges on which the prefixes and the ranges of the policy give a permission. They are sorted, and
// don't touch.
func (p *Policy) Granted(permission Permission) []Range {
	ranges := slices.Clone(p.grants()[permission])
	for i := range p.parts {
		ranges = append(ranges, p.parts[i].Granted(permission)...)
	}
	return MergeRanges(ranges)
}

// AllowsSome reports whether the policy gives a permission on any key.
func (p *Policy) AllowsSome(permission Permission) bool {
	return p.Has(PermissionSnapshots) || len(p.grants()[permission]) > 0 ||
		slices.ContainsFunc(p.parts, func(part Policy) bool { return part.AllowsSome(permission) })
}

// Union returns a policy that allows what any of the policies allows. Its name lists theirs. It is for checks; Flat makes
// it fit to be shown.
func Union(policies []Policy) Policy {
	if len(policies) == 1 {
		return policies[0]
	}
	u, names := Policy{parts: policies, granted: grants{}}, make([]string, len(policies))
	for i, p := range policies {
		names[i], u.Cluster = p.Name, append(u.Cluster, p.Cluster...)
	}
	slices.Sort(u.Cluster)
	if u.Name, u.Cluster = strings.Join(names, ","), slices.Compact(u.Cluster); u.Name == "" {
		u.Name = "(none)"
	}
	return u
}

// Flat returns a Union with all its permissions on keys as Ranges. It returns other policies as they are.
func (p *Policy) Flat() Policy {
	if p.parts == nil {
		return *p
	}
	flat, index := Policy{Name: p.Name, Cluster: p.Cluster}, map[Range]int{}
	for _, permission := range keyPermissions {
		for _, r := range p.Granted(permission) {
			if _, ok := index[r]; !ok {
				index[r], flat.Ranges = len(flat.Ranges), append(flat.Ranges, RangeRule{Range: r})
			}
			rule := &flat.Ranges[index[r]]
			rule.Rights = append(rule.Rights, permission)
		}
	}
	return flat
}
