package command

import "github.com/settkv/sett/internal/codec"

// Clock is the body of KindClock: the cluster time and the time of day at one instant, in milliseconds.
type Clock struct {
	Cluster, TimeOfDay uint64
	// Restart marks the first command after a restart of all nodes. It also has the effect of KindLead.
	Restart bool
}

// Encode returns the command.
func (c Clock) Encode() []byte {
	return append(OfNumbers(KindClock, c.Cluster, c.TimeOfDay), codec.PackFlags(c.Restart))
}

// DecodeClock reads the body of KindClock.
func DecodeClock(d *codec.Decoder) Clock {
	return Clock{Cluster: d.Uvarint(), TimeOfDay: d.Uvarint(), Restart: d.Bool()}
}
