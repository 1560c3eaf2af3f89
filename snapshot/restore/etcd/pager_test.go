package etcd

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// costs is the work of etcd for a pager.
type costs struct{ pages, counted, biggestPageBytes int }

// readInPages checks that a pager returns exactly the keys. Those that begin with "secrets" have values of 1 MiB.
func readInPages(t *testing.T, n int, key func(int) string) (c costs) {
	t.Helper()
	keys, big := make([]string, n), make([]byte, 1<<20)
	for i := range keys {
		keys[i] = key(i)
	}
	slices.Sort(keys)
	p := pager{from: []byte(AllKeys), limit: firstPageKeys, maxKeys: maxPageKeys(uint64(n))}
	p.get = func(r *pb.RangeRequest) (*pb.RangeResponse, error) {
		from, _ := slices.BinarySearch(keys, string(r.Key))
		to, size := n, 0
		if string(r.RangeEnd) != AllKeys {
			to, _ = slices.BinarySearch(keys, string(r.RangeEnd))
		}
		res := &pb.RangeResponse{Count: int64(to - from), More: int64(to-from) > r.Limit}
		for _, key := range keys[from:min(to, from+int(r.Limit))] {
			item := &mvccpb.KeyValue{Key: []byte(key)}
			if strings.HasPrefix(key, "secrets") {
				item.Value = big
			}
			res.Kvs = append(res.Kvs, item)
			size += len(item.Value)
		}
		c = costs{c.pages + 1, c.counted + to - from, max(c.biggestPageBytes, size)}
		return res, nil
	}
	var got []string
	for p.from != nil {
		page, err := p.next()
		must(t, err)
		for _, item := range page {
			got = append(got, string(item.Key))
		}
	}
	if !slices.Equal(got, keys) {
		t.Errorf("the %d keys that were read differ from etcd's %d", len(got), n)
	}
	return c
}

func TestPageStaysSmallWhereBigValuesFollowSmallOnes(t *testing.T) {
	t.Parallel()
	c := readInPages(t, 10_000, func(i int) string { return fmt.Sprint([]string{"roles/", "secrets/"}[i/6000], i) })
	if c.biggestPageBytes > 32<<20 {
		t.Errorf("%+v", c)
	}
}

func TestPagesHaveAllKeysAndMakeEtcdCountFew(t *testing.T) {
	t.Parallel()
	const n = 40_000 // open ends would make etcd count each key 250 times
	extremes := strings.NewReplacer("0", "\x00", "1", "\xff")
	for name, key := range map[string]func(int) string{
		"numbers":       strconv.Itoa,
		"directories":   func(i int) string { return fmt.Sprintf("/registry/%d/default/pod-%08d", i%7, i) },
		"hashes":        func(i int) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i))) },
		"extreme bytes": func(i int) string { return extremes.Replace(fmt.Sprintf("%b", i+2)[1:]) },
	} {
		c := readInPages(t, n, key)
		t.Logf("%s: %+v", name, c)
		if c.counted > 50*n || c.pages > 2*enoughPages {
			t.Errorf("%s cost too much", name)
		}
	}
}
