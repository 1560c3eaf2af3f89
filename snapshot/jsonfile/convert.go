package jsonfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/wire"
)

// converter converts entries to lines, and counts what the lines can't express.
type converter struct {
	format Format
	// detected is true if the user did not name the format.
	detected bool
	parser   wire.LineParser
	// open is true between the "begin" and the "end" line of an export.
	open bool
	// hasValues is true if an entry of Consul or etcd had a value that is not empty.
	hasValues bool
	// scope is the partition and the namespace of Consul's entries, or nil before the first entry.
	scope *[2]string

	// force accepts entries that lose something in the conversion.
	force bool
	// skipped counts the leased keys and the claims of etcd. They would never end, because its JSON has no times.
	skipped uint64
}

func newConverter(f Format, o Options) *converter {
	limits := kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound, MaxRequestBytes: kv.MaxRequestBytesBound}
	return &converter{format: f, detected: o.Format == Auto, force: o.Force, parser: wire.LineParser{Limits: limits}}
}

// appendLine appends the line for e.
func (c *converter) appendLine(dst []byte, e *entry) ([]byte, error) {
	switch {
	case e.format != Auto && e.format != c.format:
		return nil, fmt.Errorf("it is in a response of %s, but the input is read as %s; import that response alone, without --format", e.format, c.format)
	case !slices.ContainsFunc(e.fields, identifies):
		return nil, errNoKey
	case c.format == Sett:
		return c.appendOwn(dst, e)
	}
	key, err := c.foreignKey(e)
	if err != nil {
		return nil, err
	}
	if c.format == Etcd && (e.isSet("lease") || blocksJob(string(key), e)) {
		if _, directory, _ := jobkey.Split(string(key)); directory == jobkey.Idle && blocksJob(string(key), e) && !c.force {
			return nil, errors.New("it is the delay of a job, whose end etcd's format lacks; use sett export, " +
				"or give --force to free such jobs at once")
		}
		c.skipped++
		c.hasValues = c.hasValues || e.isSet("value")
		return append(dst, '\n'), nil // the next entries keep the numbers of their lines
	}
	text, err := e.text("value", "Value")
	if err != nil {
		return nil, err
	}
	value, ok := decode(text)
	if !ok {
		return nil, fmt.Errorf("the value of the key %s is not base64, as %s writes it. If all values are text, keep only the fields key and value", wire.Quote(string(key)), c.format)
	}
	if c.detected && !e.marked(c.format) && len(text) > 0 && !looksEncoded(text) {
		return nil, fmt.Errorf("it lacks the fields that %s writes, so its value may be text; if it is base64, use --format %[1]s", c.format)
	}
	c.hasValues = c.hasValues || len(value) > 0
	if err := c.parser.Limits.CheckOp(&kv.Op{Kind: kv.OpPut, Key: string(key), Value: value}); err != nil {
		return nil, errors.New(kv.AsError(err).Msg)
	}
	return wire.AppendPut(dst, &kv.Item{Key: string(key), Value: value}), nil
}

// blocksJob reports whether an entry of etcd's API is the claim or the delay of a job. That API hides their expiry, so
// the job would never be free again.
func blocksJob(key string, e *entry) bool {
	queue, directory, _ := jobkey.Split(key)
	isEmpty := !e.isSet("value")
	return kv.CheckQueue(queue) == nil && (directory == jobkey.Idle && isEmpty ||
		directory == jobkey.Held && len(e.raw("value")) <= 2*jobkey.MaxWorkerBytes)
}

// identifies reports whether f shows that its object is meant as an entry, even if another field is misspelled.
func identifies(f field) bool {
	return slices.Contains([]string{"key", "value", "delete", "begin", "end", "error"}, strings.TrimSuffix(strings.ToLower(f.name), "_base64"))
}

// appendOwn appends an entry of Sett. It leaves out mod_revision, which has no effect, so that a node doesn't take
// the line for one of etcd.
func (c *converter) appendOwn(dst []byte, e *entry) ([]byte, error) {
	start := len(dst)
	dst = append(dst, '{')
	for _, f := range e.fields {
		if f.name == "mod_revision" {
			continue
		}
		if k := f.value.Kind(); k == jsontext.KindBeginObject || k == jsontext.KindBeginArray {
			if err := f.value.Compact(); err != nil {
				return nil, err
			}
		}
		dst = append(append(append(wire.AppendString(dst, f.name), ':'), f.value...), ',')
	}
	dst[len(dst)-1] = '}' // replaces the last comma; an entry has a field
	_, marker, err := c.parser.Parse(dst[start:])
	if err != nil {
		return nil, errors.New(kv.AsError(err).Msg)
	}
	if marker.Error != nil { // the export failed here, so its "end" line is missing
		c.open = true
		return dst[:start], nil
	}
	c.open = marker.Begin || c.open && !marker.End
	return append(dst, '\n'), nil
}

// foreignKey checks the fields of an entry of Consul or etcd, and returns its key.
func (c *converter) foreignKey(e *entry) ([]byte, error) {
	if e.has("key") && e.has("Key") || e.has("value") && e.has("Value") {
		return nil, errors.New("it has a field twice, in upper and lower case")
	}
	text, err := e.text("key", "Key")
	if err != nil {
		return nil, err
	}
	if c.format == Consul {
		return text, c.checkConsul(e)
	}
	key, ok := decode(text)
	if !ok {
		return nil, fmt.Errorf("the key %s is not base64, as etcd writes it", wire.Quote(string(text)))
	}
	return key, e.only("an entry of etcd", "key", "value", "create_revision", "mod_revision", "version", "lease")
}

// checkConsul accepts the fields of consul kv export, and those of Consul's HTTP API, which begin with a capital.
func (c *converter) checkConsul(e *entry) error {
	if (e.isSet("flags", "Flags") || e.isSet("Session")) && !c.force {
		return errors.New("it has flags or a session of Consul, which Sett can't keep; " +
			"give --force to load such keys without them, and without an expiry")
	}
	scope := [2]string{e.raw("partition", "Partition"), e.raw("namespace", "Namespace")}
	if c.scope != nil && scope != *c.scope {
		return errors.New("it is in another namespace or partition than the entries before it, so keys could overwrite each other; export each one alone")
	}
	c.scope = &scope
	return e.only("an entry of Consul", "key", "value", "flags", "namespace", "partition",
		"Key", "Value", "Flags", "Namespace", "Partition", "Session", "LockIndex", "CreateIndex", "ModifyIndex")
}

// isSet reports whether e has a field with one of the names that is neither zero nor empty. etcd's HTTP API quotes
// numbers.
func (e *entry) isSet(names ...string) bool {
	v := strings.Trim(e.raw(names...), `"`)
	return v != "" && v != "0"
}
