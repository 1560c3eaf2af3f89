package command

import (
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
)

// Conditional is the body of KindPolicyIf and KindQuotaIf: a condition, and the body of KindAccess or KindQuota.
type Conditional[T any] struct {
	If     request.Condition
	Change T
}

// EncodeIf encodes a command of a conditional kind. plain is the command without the condition.
func EncodeIf(kind byte, c request.Condition, plain []byte) []byte {
	return append(OfNumbers(kind, uint64(c.Kind), uint64(c.Tag)), plain[1:]...)
}

// DecodeIf returns the decoder of a condition that is followed by a body for decode.
func DecodeIf[T any](decode func(*codec.Decoder) T) func(*codec.Decoder) Conditional[T] {
	return func(d *codec.Decoder) Conditional[T] {
		kind, tag := d.Uvarint(), d.Uvarint()
		d.FailIf(kind > uint64(request.Tagged))
		return Conditional[T]{If: request.Condition{Kind: request.ConditionKind(kind), Tag: request.Tag(tag)}, Change: decode(d)}
	}
}

// conditionalKind returns the row of kinds for a conditional command.
func conditionalKind[T any](
	name string, check func(*codec.Decoder) T, describe func(*codec.Decoder) string,
) kindInfo {
	return kindInfo{
		Name: name, level: feature.ConditionalAccess, check: checking(DecodeIf(check)),
		describe: func(d *codec.Decoder) string {
			c := DecodeIf(describe)(d)
			return c.If.String() + ": " + c.Change
		},
	}
}
