package files

import (
	"os"
	"path/filepath"
	"testing"
)

func TestContains(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, err := range []error{os.MkdirAll("data/in", 0o700), os.Mkdir("data2", 0o700), os.Symlink("data/in", "link")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]bool{
		"data": true, "data/absent/below": true, "link": true, filepath.Join(root, "data/in"): true,
		"data2": false, "data/../data2": false, ".": false,
	} {
		if Contains("data", path) != want {
			t.Errorf("%s: want %t", path, want)
		}
	}
}
