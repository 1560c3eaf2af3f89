package wire

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
)

// form is the JSON form of an item, as a client without this package would declare it.
type form struct {
	Key            *string     `json:"key"`
	KeyBase64      []byte      `json:"key_base64"`
	Value          *string     `json:"value"`
	ValueBase64    []byte      `json:"value_base64"`
	CreateRevision kv.Revision `json:"create_revision"`
	ModRevision    kv.Revision `json:"mod_revision"`
	Version        uint64      `json:"version"`
	ContentType    string      `json:"content_type"`
	ExpiresAt      *time.Time  `json:"expires_at"`
}

// checkItem checks that encoding/json and Unmarshal both parse the form of an item back to the item, and that
// keys and values are plain text exactly if they are valid UTF-8.
func checkItem(t testing.TB, it kv.Item) {
	t.Helper()
	data := AppendItem([]byte("before"), &it, nil)
	if !bytes.HasPrefix(data, []byte("before")) || bytes.IndexByte(data, '\n') >= 0 || !utf8.Valid(data) {
		t.Fatalf("form %q", data)
	}
	data = data[len("before"):]
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	var f form
	if err := dec.Decode(&f); err != nil {
		t.Fatalf("%q: %v", data, err)
	}
	if (f.Key != nil) != utf8.ValidString(it.Key) || (f.Value != nil) != utf8.Valid(it.Value) {
		t.Fatalf("%q: text where base64 belongs, or the other way", data)
	}
	key, value := string(f.KeyBase64), string(f.ValueBase64)
	if f.Key != nil {
		key = *f.Key
	}
	if f.Value != nil {
		value = *f.Value
	}
	if key != it.Key || value != string(it.Value) {
		t.Fatalf("%q: key %q, want %q; value %q, want %q", data, key, it.Key, value, it.Value)
	}
	if got := AppendItem(nil, &it, func(b []byte) []byte { return b }); !bytes.Equal(got, data) {
		t.Fatalf("in parts %q, want %q", got, data)
	}
	if it.Value == nil {
		it.Value = []byte{}
	}
	var got kv.Item
	if err := Unmarshal(data, &got); err != nil || !reflect.DeepEqual(got, it) {
		t.Fatalf("%q is read as %+v, %v; want %+v", data, got, err, it)
	}
}

func TestItem(t *testing.T) {
	end := time.Date(2030, 1, 2, 3, 4, 5, 678e6, time.UTC)
	it := kv.Item{Key: "app/a", Value: []byte("text"), CreateRevision: 3, ModRevision: 9, Version: 2, ContentType: "text/plain", ExpiresAt: end}
	checkItem(t, it)
	it.ExpiresAt = end.In(time.FixedZone("x", 3600))
	want := `{"key":"app/a","value":"text","create_revision":3,"mod_revision":9,"version":2,"content_type":"text/plain","expires_at":"2030-01-02T03:04:05.678Z"}`
	if got := string(AppendItem(nil, &it, nil)); got != want {
		t.Errorf("form %s, want %s", got, want)
	}
	if got := string(AppendBareItem(nil, &it)); got != strings.Replace(want, `"value":"text",`, "", 1) {
		t.Errorf("form without value %s", got)
	}
	if got := string(AppendItem(nil, nil, nil)); got != "null" {
		t.Errorf("form of no item %s", got)
	}
	none := &it
	if err := Unmarshal([]byte("null"), &none); err != nil || none != nil {
		t.Errorf("null is read as %+v, %v", none, err)
	}
	// plain checks eight bytes at a time, so each byte is tested at each offset.
	for c := range 256 {
		for n := range 20 {
			v := bytes.Repeat([]byte{'a'}, 20)
			v[n] = byte(c)
			checkItem(t, kv.Item{Key: string(v), Value: v})
			checkItem(t, kv.Item{Key: string(v[n:]), Value: v[:n+1]})
		}
	}
	for _, v := range []string{"", "\u2028\u2029", "é\x00ö", "\U0010ffff", "\xed\xa0\x80", "\ufeff", "<&>", strings.Repeat("\"", 100), strings.Repeat("\xff", 10000), strings.Repeat("aé", 1<<16)} {
		checkItem(t, kv.Item{Key: "k" + v, Value: []byte(v)})
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		v := make([]byte, r.IntN(200))
		for i := range v {
			v[i] = byte(r.IntN(1 << (1 + r.IntN(8))))
		}
		checkItem(t, kv.Item{Key: string(v), Value: v, ModRevision: kv.Revision(r.Uint64())})
	}
}

func FuzzItem(f *testing.F) {
	f.Add("key", []byte("value"))
	f.Add("a\"\\/\x00\x1f\x7f", []byte("é\u2028\xff"))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		checkItem(t, kv.Item{Key: key, Value: value, CreateRevision: 1, ModRevision: 2, Version: 3})
	})
}

func BenchmarkItem(b *testing.B) {
	value := func(kind string) []byte {
		switch kind {
		case "binary":
			v := make([]byte, 1024)
			for i := range v {
				v[i] = byte(i*7 + 128)
			}
			return v
		case "json":
			return []byte(strings.Repeat(`{"name":"value","n":12345,"list":["a","b"]},`, 24))
		case "greek":
			return []byte(strings.Repeat("αβγδ εζηθ ", 54))
		}
		return []byte(strings.Repeat("the quick brown fox jumps over the lazy dog. ", 23))
	}
	for _, kind := range []string{"text", "json", "greek", "binary"} {
		it := kv.Item{Key: "app/config/some-name-0001", Value: value(kind), CreateRevision: 123456, ModRevision: 1234567, Version: 12}
		b.Run(kind, func(b *testing.B) {
			var buf []byte
			b.ReportAllocs()
			for b.Loop() {
				buf = AppendItem(buf[:0], &it, nil)
			}
			b.SetBytes(int64(len(it.Value)))
		})
		b.Run(kind+"/encoding-json", func(b *testing.B) {
			for b.Loop() {
				v := string(it.Value)
				if _, err := json.Marshal(form{Key: &it.Key, Value: &v, CreateRevision: it.CreateRevision, ModRevision: it.ModRevision, Version: it.Version}); err != nil {
					b.Fatal(err)
				}
			}
			b.SetBytes(int64(len(it.Value)))
		})
	}
}

func TestOnlyTextWithVeryLongEscapesIsStreamedInBase64(t *testing.T) {
	for _, c := range []struct {
		text  string
		times int
		want  bool
	}{
		{"\x00", maxEscapedBytes / 6, true},
		{"\x00", maxEscapedBytes/6 + 1, false},
		{"plain text\n", 2 << 20, true},
		{"\xff", 1, false},
	} {
		if got := loadsAsText(bytes.Repeat([]byte(c.text), c.times)); got != c.want {
			t.Errorf("%d times %q: text is %v", c.times, c.text, got)
		}
	}
}

func TestBinaryItemIsAppendedWithoutAllocation(t *testing.T) {
	binary := bytes.Repeat([]byte{0xff}, 5000)
	it, buf := &kv.Item{Key: string(binary), Value: binary}, make([]byte, 0, 16<<10)
	if n := testing.AllocsPerRun(10, func() { AppendItem(buf, it, nil) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
