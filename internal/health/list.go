package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// AllAdvice stands for all codes of advice in the setting ignore-advice.
const AllAdvice = "all"

// Merge returns a new list with list, and with the findings of more whose code and node it lacks. The result is never
// nil. It is sorted by falling gravity, then by code and node.
func Merge(list, more []kv.Finding) []kv.Finding {
	all := append([]kv.Finding{}, list...)
	for _, f := range more {
		if !slices.ContainsFunc(list, func(o kv.Finding) bool { return o.Code == f.Code && o.Node == f.Node }) {
			all = append(all, f)
		}
	}
	rank := map[kv.Gravity]int{kv.GravityGrave: -1, kv.GravityAdvice: 1}
	slices.SortStableFunc(all, func(a, b kv.Finding) int {
		return cmp.Or(rank[a.Gravity]-rank[b.Gravity], cmp.Compare(a.Code, b.Code), cmp.Compare(a.Node, b.Node))
	})
	return all
}

// Fold returns a copy of list for people, with only the first finding of each group. Its message names the other nodes.
func Fold(list []kv.Finding) (folded []kv.Finding) {
	nodes := map[string][]string{}
	for _, f := range list {
		if f.Group == "" || nodes[f.Group] == nil {
			folded = append(folded, f)
		}
		if !slices.Contains(nodes[f.Group], f.Node) {
			nodes[f.Group] = append(nodes[f.Group], f.Node)
		}
	}
	for i, f := range folded {
		if others := nodes[f.Group][1:]; f.Group != "" && len(others) > 0 {
			folded[i].Message += " (the same for " + strings.Join(others, ", ") + ")"
		}
	}
	return folded
}

// WithoutAdvice returns a copy of list without the advice that has one of the codes. AllAdvice does not stand for
// BackupWeakened.
func WithoutAdvice(list []kv.Finding, codes ...string) []kv.Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f kv.Finding) bool {
		if slices.Contains(codes, string(f.Code)) {
			return f.Gravity == kv.GravityAdvice || f.Code == BackupWeakened
		}
		return f.Gravity == kv.GravityAdvice && slices.Contains(codes, AllAdvice)
	})
}

// Redact returns a copy of list for a caller. It hides the names of tokens, and the address and the files of the backup
// target, unless the caller has the permission to read them elsewhere.
func Redact(list []kv.Finding, has func(kv.Permission) bool) []kv.Finding {
	list = slices.Clone(list)
	for i, f := range list {
		switch {
		case f.Code == TokenEnds && !has(kv.PermissionAuth):
			list[i].Message = "a token expires soon or has just expired; the permission auth shows which"
		case (f.Code == BackupAtRisk || f.Code == BackupDiffers) && !has(kv.PermissionDebug):
			const hidden = "{node}: the backup target needs attention; the permission debug shows why"
			list[i] = Row{f.Code, hidden, f.Remedy}.Of(f.Node) // the old group would confirm a guess of the cause
		}
	}
	return list
}
