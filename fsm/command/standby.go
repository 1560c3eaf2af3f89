package command

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// The steps of KindStandby (docs/design/standby.md). A command has its step, the version of the role.Record for which
// it was made, and the step's body.
const (
	StandbyChange   = 1  // body: a role.Record as JSON
	StandbyCompared = 2  // body: a kv.StandbyComparison as JSON
	StandbyForce    = 3  // body: the lowest revision at which the cluster continues if it may lack changes
	StandbyCopy     = 4  // body: that of KindRestore
	StandbyReplay   = 5  // body: revisions up to the end of the command
	StandbyLeases   = 6  // body: leases up to the end of the command
	StandbyAccess   = 7  // body: a Mirror as JSON
	StandbySettings = 8  // body: kv.ClusterSettings as JSON
	StandbyQuota    = 9  // body: that of KindQuota
	StandbyResults  = 10 // body: stored results up to the end of the command, each with its length
	StandbyErase    = 11 // body: the revision up to which the source has erased its history
)

// standbySteps is to the steps what kinds is to commands. No description shows a secret.
var standbySteps = [...]kindInfo{
	StandbyChange:   {Name: "change", check: checking(codec.FromJSON[role.Record]), describe: describeRecord},
	StandbyCompared: {Name: "compared", check: checking(codec.FromJSON[kv.StandbyComparison]), describe: describeSize},
	StandbyForce:    {Name: "force", check: checking((*codec.Decoder).Revision), describe: codec.DescribeNumbers},
	StandbyCopy:     {Name: "copy", check: checking(checkRestore), describe: describeRestore},
	StandbyReplay:   {Name: "replay", check: checkReplay, describe: describeReplay},
	StandbyLeases:   {Name: "leases", check: checking(DecodeLeases), describe: describeSize},
	StandbyAccess:   {Name: "access", check: checking(checkMirror), describe: describeSize},
	StandbySettings: {Name: "settings", check: checking(codec.FromJSON[kv.ClusterSettings]), describe: codec.DescribeJSON},
	StandbyQuota:    {Name: "quota", check: checking(checkQuota), describe: describeQuota},
	StandbyResults:  {Name: "results", check: checking(DecodeStoredResults), describe: describeSize},
	StandbyErase:    {Name: "erase", check: checking((*codec.Decoder).Revision), describe: codec.DescribeNumbers},
}

// Standby is the head of a KindStandby.
type Standby struct {
	Step    byte
	Version uint64
}

// Encode encodes the command with the body of its step.
func (c Standby) Encode(body []byte) []byte {
	return append(OfNumbers(KindStandby, uint64(c.Step), c.Version), body...)
}

// DecodeStandby reads the head of a KindStandby, and leaves the body of its step in d.
func DecodeStandby(d *codec.Decoder) Standby {
	c := Standby{Step: d.Byte(), Version: d.Uvarint()}
	if c.Step == 0 || int(c.Step) >= len(standbySteps) {
		d.FailWith(fmt.Errorf("step %d: %w", c.Step, kv.ErrUnknownVersion))
	}
	return c
}

func checkStandby(body []byte) (kv.Txn, error) {
	d := codec.Decoder{Buf: body}
	c := DecodeStandby(&d)
	if d.Err != nil {
		return kv.Txn{}, d.Err
	}
	return standbySteps[c.Step].check(d.Buf)
}

func describeStandby(d *codec.Decoder) string {
	c := DecodeStandby(d)
	if d.Err != nil {
		return d.Err.Error()
	}
	step := &standbySteps[c.Step]
	return fmt.Sprintf("%s at version %d: %s", step.Name, c.Version, step.describe(d))
}

func describeSize(d *codec.Decoder) string { return fmt.Sprintf("%d bytes", len(d.Buf)) }

func describeRecord(d *codec.Decoder) string {
	return codec.PreviewJSON(codec.EncodeJSON(WithoutSecrets(codec.FromJSON[role.Record](d))))
}

// WithoutSecrets returns r without the credentials of any cluster.
func WithoutSecrets(r role.Record) role.Record {
	r.Source = kv.StandbySource{Kind: r.Source.Kind, Endpoints: r.Source.Endpoints}
	r.Fence.Back = nil
	r.Watches = slices.Clone(r.Watches)
	for i, w := range r.Watches {
		r.Watches[i].Source = kv.StandbySource{Kind: w.Source.Kind, Endpoints: w.Source.Endpoints}
	}
	return r
}

// AppendLease appends a lease to a StandbyLeases. One without a TTL is dropped, unless it has keys.
func AppendLease(cmd []byte, l kv.Lease) []byte {
	e := codec.Encoder{Buf: cmd}
	e.Lease(l.ID)
	e.Uvarint(uint64(l.TTL.Milliseconds()))
	e.Text(l.Owner)
	return e.Buf
}

// DecodeLeases reads the body of StandbyLeases.
func DecodeLeases(d *codec.Decoder) (leases []Grant) {
	for len(d.Buf) > 0 {
		g := Grant{ID: d.Lease(), TTL: d.Uvarint(), Owner: d.Text()}
		d.FailIf(g.ID == 0 || len(g.Owner) > maxOwnerBytes || g.TTL > uint64(kv.MaxLeaseTTL.Milliseconds()))
		d.FailIf(g.TTL != 0 && g.TTL < uint64(kv.MinLeaseTTL.Milliseconds()))
		leases = append(leases, g)
	}
	return leases
}

// DecodeStoredResults reads the body of StandbyResults. Package results checks their content.
func DecodeStoredResults(d *codec.Decoder) (list []role.Result) {
	for len(d.Buf) > 0 {
		list = append(list, d.Bytes())
	}
	return list
}

func checkMirror(d *codec.Decoder) access.Mirror {
	m := codec.FromJSON[access.Mirror](d)
	for _, p := range m.Policies {
		d.FailWith(p.Entry.Check())
	}
	for _, t := range m.Tokens {
		t.Entry.User = true // any token may lose its last policy
		d.FailWith((&kv.AccessChange{SetToken: &t.Entry}).Check())
	}
	return m
}
