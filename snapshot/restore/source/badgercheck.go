package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// maxNamedKeys bounds the notes about unfit keys. Only the keys that are really skipped are all named.
const maxNamedKeys = 20

// Check names the keys that can't be kept. They are an error without BadgerConfig.SkipUnfit. It changes nothing.
func (s *badgerSource) Check(ctx context.Context) error {
	switch {
	case s.index.Exports > 1, s.index.Exports == 1 && s.inputs > 1:
		return errors.New("an export of Sett is complete, and with other files it would bring old keys back; name it alone")
	case !s.replace:
		page, err := s.o.Client.List(ctx, s.keys, client.ListOptions{Limit: 1, KeysOnly: true})
		if err != nil && !errors.Is(err, kv.ErrForbidden) {
			return err
		}
		s.hasKeys = err != nil || len(page.Items) > 0 || page.More
	}
	s.checkedAt = s.now()
	if !s.doubtful {
		return nil
	}
	unfit := 0
	err := s.walk(ctx, "check keys", func(m *badgerfile.Merge) error {
		if m.Newest.Gone(s.checkedAt) {
			return nil
		}
		_, cause, err := s.item(ctx, m)
		if cause != "" {
			unfit++
			if s.o.Badger.SkipUnfit || unfit <= maxNamedKeys {
				s.o.Report.Note(fmt.Sprintf("the key %.200q can't be kept: %s", m.Newest.Key, cause))
			}
		}
		return err
	})
	if err == nil && unfit > 0 && !s.o.Badger.SkipUnfit {
		return fmt.Errorf("%d of Badger's keys can't be kept; fix the causes above, "+
			"or leave those keys out with --badger-skip-unfit", unfit)
	}
	return err
}

// item returns the current key of m, which is not gone, or the cause why it can't be kept. The value is valid until m
// moves.
func (s *badgerSource) item(ctx context.Context, m *badgerfile.Merge) (kv.Item, string, error) {
	r := &m.Newest
	if cause := s.unfitRecord(r, s.checkedAt); cause != "" {
		return kv.Item{}, cause, nil
	}
	value, err := m.Value()
	if err != nil {
		return kv.Item{}, "", err
	}
	item := kv.Item{Key: string(r.Key), Value: value, ContentType: badgerfile.ContentType(r.UserMeta)}
	if r.ExpiresAt != 0 {
		item.ExpiresAt = time.Unix(int64(r.ExpiresAt), 0).UTC()
	}
	if s.mayExceedLine(r) {
		if size := uint64(len(wire.AppendPut(nil, &item))); size > s.limits.MaxRequestBytes {
			return item, tooLarge("request", size, s.limits.MaxRequestBytes, kv.MaxRequestBytesBound), nil
		}
	}
	if !r.Operand() {
		return item, "", nil
	}
	cause, err := s.unfitOperand(ctx, m, value)
	return item, cause, err
}

// unfitOperand returns "" if a merge operand is the whole value of its key. Badger never merges a single operand. But
// in an incremental backup, a single one belongs to an earlier value, and no file says whether it is incremental.
func (s *badgerSource) unfitOperand(ctx context.Context, m *badgerfile.Merge, operand []byte) (cause string, _ error) {
	const unmerged = "it has unmerged operands, which only its program can merge; " +
		"call MergeOperator.Stop before the backup"
	single := "it has a single merge operand, which is its value only if the input includes the full backup; " +
		"if it does, give --force"
	if o := s.o.Options; o.Force || o.DryRun && o.Offline { // the latter only verifies the file
		single = ""
	}
	switch {
	case m.Previous.Key != nil && !m.Previous.Gone(s.checkedAt):
		return unmerged, nil
	case m.Previous.Key != nil || s.database:
		return "", nil
	case !s.hasKeys:
		return single, nil
	}
	current, _, err := s.o.Client.Get(ctx, string(m.Newest.Key), kv.ReadOptions{})
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return single, nil
	case err != nil:
		return "", err
	case bytes.Equal(current.Value, operand):
		// An increment of 1 on a counter of 1 looks like a repeated import.
		return "it has an unmerged operand that equals its value in the cluster; if this import is a repetition, " +
			"the key can be skipped", nil
	}
	return unmerged, nil
}

// unfitRecord returns the cause why a record can't be kept, as far as the record alone shows it, or "".
func (s *badgerSource) unfitRecord(r *badgerfile.Record, now uint64) string {
	switch key, value := uint64(len(r.Key)), uint64(r.ValueBytes); {
	case key > s.limits.MaxKeyBytes:
		return tooLarge("key", key, s.limits.MaxKeyBytes, kv.MaxKeyBytesBound)
	case value > s.limits.MaxValueBytes:
		return tooLarge("value", value, s.limits.MaxValueBytes, kv.MaxValueBytesBound)
	case r.ExpiresAt > now+uint64(kv.MaxTTL/time.Second):
		return fmt.Sprintf("its expiry, %d seconds after 1970, is more than 100 years away", r.ExpiresAt)
	case r.Hollow() && !s.o.Badger.KeepEmpty:
		return "its value is lost, because Badger's value log is missing or corrupt; " +
			"if the database has a ValueThreshold of 0 and the value is empty, give --badger-keep-empty"
	}
	return ""
}

// mayExceedLine reports whether the record can be too long for a line of a bulk load.
func (s *badgerSource) mayExceedLine(r *badgerfile.Record) bool {
	const escapeBytes, otherBytes = len(`\u0000`), 256
	return uint64(r.Bytes())*uint64(escapeBytes)+otherBytes > s.limits.MaxRequestBytes
}

func tooLarge(part string, size, limit, bound uint64) string {
	advice := fmt.Sprintf("raise it with sett settings set max-%s-bytes %d", part, size)
	if size > bound {
		advice = fmt.Sprintf("it can't be raised above %d", bound)
	}
	return fmt.Sprintf("the %s has %d bytes, and the cluster's max-%[1]s-bytes is %[3]d; %s", part, size, limit, advice)
}
