package command

import (
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// MaxSwitchAccessBytes bounds the changes of tokens and policies that follow the switch of a restore.
const MaxSwitchAccessBytes = 48 << 20

// Switches reports whether c is the last command of a restore.
func (c Restore) Switches() bool {
	return c.Step == RestoreSwitch || c.Step == RestoreExact || c.Step == RestoreAbove
}

// EncodeSwitchAccess returns the bytes to append to a switch, so that it also applies changes. Each change is JSON with
// its length. They need feature.UsersWithSwitch.
func EncodeSwitchAccess(changes []kv.AccessChange) ([]byte, error) {
	var e codec.Encoder
	for _, c := range changes {
		if err := checkSwitchAccess(c); err != nil {
			return nil, err
		}
		e.Bytes(codec.EncodeJSON(c))
		if len(e.Buf) > MaxSwitchAccessBytes {
			return nil, kv.NotApplied(kv.CodeTooLarge, "the tokens and policies of a restore have more than %d MiB; "+
				"set some of them beforehand", MaxSwitchAccessBytes>>20)
		}
	}
	return e.Buf, nil
}

// DecodeSwitchAccess reads and validates the next change of a switch.
func DecodeSwitchAccess(d *codec.Decoder) (c kv.AccessChange) {
	err := codec.DecodeJSON(d.Bytes(), &c)
	if err == nil {
		err = checkSwitchAccess(c)
	}
	if err != nil {
		d.FailWith(err)
	}
	return c
}

func checkSwitchAccess(c kv.AccessChange) error {
	switch {
	case c.SetPolicy != nil && c == kv.AccessChange{SetPolicy: c.SetPolicy},
		c.SetToken != nil && c == kv.AccessChange{SetToken: c.SetToken, KeepSecret: c.KeepSecret},
		c.Edit != nil && c.Edit.Kind == kv.EditEnable && c.Edit.Token == "" && c == kv.AccessChange{Edit: c.Edit}:
		return c.Check()
	}
	return kv.NotApplied(kv.CodeInvalidArgument, "a restore can only set a policy, set a token, or require tokens")
}
