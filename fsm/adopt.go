package fsm

import (
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// adoptResults stores results of a standby's source, so that a retry after the switch is not applied again.
func (b *batch) adoptResults(list []role.Result) (kv.TxnResult, error) {
	for _, r := range list {
		if results.CheckExported(r) != nil {
			return kv.TxnResult{}, kv.NotApplied(kv.CodeInvalidArgument,
				"the source has sent the result of a write that this standby can't read; upgrade the standby")
		}
	}
	err := b.settleResults()
	for i := 0; err == nil && i < len(list); i++ {
		err = b.f.results.Adopt(list[i])
	}
	return kv.TxnResult{}, err
}
