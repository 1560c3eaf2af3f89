package files

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestReplace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	// A crash has left a longer temporary file.
	if err := os.WriteFile(path+TempSuffix, []byte("an old leftover"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"created", "new"} {
		if err := Replace(path, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(path); string(b) != want || err != nil {
			t.Errorf("the file has %q, %v", b, err)
		}
	}
}

func TestFailedReplaceKeepsTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "directory")
	if err := os.MkdirAll(filepath.Join(path, "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Replace(path, nil); err == nil {
		t.Error("a directory was replaced")
	}
	if _, err := os.Stat(path + TempSuffix); !os.IsNotExist(err) {
		t.Errorf("the temporary file is left: %v", err)
	}
}

func TestDirBytes(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "sub"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, size := range map[string]int{"a.sst": 10, "b.vlog": 200, "sub/c.sst": 3000, "LOCK": 4} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var got []uint64
	for _, exts := range [][]string{nil, {".sst"}, {".vlog"}, {".sst", ".vlog"}, {".none"}} {
		n, err := DirBytes(dir, exts...)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, n)
	}
	if want := []uint64{3214, 3010, 200, 3210, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	if n, err := DirBytes(link); n != 3214 || err != nil {
		t.Errorf("a link to the directory: %d, %v", n, err)
	}
	if n, err := DirBytes(filepath.Join(dir, "missing")); n != 0 || err != nil {
		t.Errorf("missing directory: %d, %v", n, err)
	}
}

func TestWithin(t *testing.T) {
	for _, c := range []struct {
		dir, path, rel string
		inside         bool
	}{
		{"/a", "/a", ".", true}, {"/a/", "/a/b/c", "b/c", true}, {"a", "./a/b", "b", true},
		{"/a", "/ab", "", false}, {"/a/b", "/a", "", false}, {"/a", "/a/../b", "", false},
		{"", "a", "", false}, {".", "", "", false},
	} {
		if rel, inside := Within(c.dir, c.path); inside != c.inside || inside && rel != c.rel {
			t.Errorf("Within(%q, %q) = %q, %v", c.dir, c.path, rel, inside)
		}
	}
}
