package fsm

import (
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// EncodePolicyIf is like EncodeAccess for a change that sets or drops one policy. The command is rejected unless cond
// holds for that policy. It needs the fourth feature level.
func EncodePolicyIf(cond request.Condition, c kv.AccessChange) []byte {
	return command.EncodeIf(command.KindPolicyIf, cond, EncodeAccess(c))
}

// EncodeQuotaIf is like EncodeQuota, but the command is rejected unless cond holds for the directory's quota. It needs
// the fourth feature level.
func EncodeQuotaIf(cond request.Condition, q kv.DirectoryQuota) []byte {
	return command.EncodeIf(command.KindQuotaIf, cond, command.EncodeQuota(q))
}

func (b *batch) changePolicyIf(c command.Conditional[kv.AccessChange]) Result {
	name := c.Change.DropPolicy
	if p := c.Change.SetPolicy; p != nil {
		name = p.Name
	}
	var current request.Tag
	if p, ok := b.f.metadata.access.policies[name]; ok {
		current = request.PolicyTag(&p)
	}
	if e := c.If.Check("policy", current); e != nil {
		return Result{Err: e}
	}
	return b.changeAccess(c.Change)
}

func (b *batch) setQuotaIf(c command.Conditional[kv.DirectoryQuota]) (kv.TxnResult, error) {
	current := kv.DirectoryQuota{Directory: c.Change.Directory, Quota: b.f.metadata.quotas[c.Change.Directory]}
	if e := c.If.Check("quota", request.QuotaTag(current)); e != nil {
		return kv.TxnResult{}, e
	}
	return b.setQuota(c.Change)
}
