package backup

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func withLease(e kv.BackupEntry, id kv.LeaseID, ttl time.Duration, owner string) kv.BackupEntry {
	e.Item.Lease, e.LeaseTTL, e.LeaseOwner = id, ttl, owner
	return e
}

func TestLeasesKeepTheirFormat(t *testing.T) {
	typed := put("b", "2", 4)
	typed.Item.ContentType = "text/plain"
	want := []kv.BackupEntry{
		withLease(put("a", "1", 5), -1, kv.MaxLeaseTTL, ""), withLease(typed, 7, 1500*time.Millisecond, "shop"), put("z", "3", 2),
		withLease(kv.BackupEntry{}, 8, time.Hour, "idle"),
		withLease(put("z", "4", 6), 7, time.Second, ""), deletion("a", 9),
	}
	full, _ := write(t, header(0, 5), want[:4]...)
	changes, _ := write(t, header(5, 9), want[4:]...)
	const path = "testdata/v1-leases.backup"
	if *update {
		if err := os.WriteFile(path, append(full, changes...), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(golden, append(full, changes...)) {
		t.Errorf("%s differs from the output of Write: %v", path, err)
	}
	if got, _, err := read(bytes.NewReader(golden)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v, %v; want %+v", got, err, want)
	}
}

func TestInvalidLeasesAreRejected(t *testing.T) {
	expires := put("a", "", 2)
	expires.Item.ExpiresAt = time.UnixMilli(1)
	for _, e := range []kv.BackupEntry{
		withLease(put("a", "", 2), 1, kv.MinLeaseTTL-1, ""), withLease(kv.BackupEntry{}, 1, kv.MaxLeaseTTL+time.Second, ""), withLease(expires, 1, time.Hour, ""),
	} {
		file, _ := write(t, header(0, 5), e)
		if _, _, err := read(bytes.NewReader(file)); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Errorf("%+v: %v, want invalid-argument", e, err)
		}
	}
}
