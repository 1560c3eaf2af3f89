package remote

import (
	"cmp"
	"fmt"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// escapedBytes is the greatest size of one byte in JSON.
	escapedBytes = 6
	// fieldBytes exceeds the size of a put in JSON without its key and value.
	fieldBytes = 2 << 10
)

// fits reports whether the JSON of a put fits into one request.
func (r *run) fits(it *kv.Item) bool {
	limit := int(r.cluster.Settings.MaxRequestBytes)
	return escapedBytes*(len(it.Key)+len(it.Value))+fieldBytes <= limit ||
		len(wire.AppendPut(nil, it)) <= limit+len("\n")
}

// checkLimits returns an error if the cluster would reject the change of a key.
func (r *run) checkLimits(e *Entry, kind Kind) (err error) {
	limits := r.cluster.Settings
	switch {
	case r.Options.Switches(): // this is only the preview of a replacement, which may bring its own limits
		return nil
	case kind == Deleted:
	case uint64(e.ValueBytes) > limits.MaxValueBytes:
		err = kv.TooLarge("value", limits.MaxValueBytes)
	case e.Unfit:
		err = kv.TooLarge("request", limits.MaxRequestBytes)
	}
	if err := cmp.Or(limits.CheckKey(e.Key), err); err != nil {
		return fmt.Errorf("nothing was changed, because the key %.200q does not fit: %w", e.Key, err)
	}
	return nil
}
