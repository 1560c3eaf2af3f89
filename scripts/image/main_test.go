package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/distribution/reference"
)

// seek advances the archive to the named entry.
func seek(t *testing.T, archive *tar.Reader, name string) *tar.Header {
	t.Helper()
	for {
		h, err := archive.Next()
		if err != nil {
			t.Fatalf("find %s: %v", name, err)
		}
		if h.Name == name {
			return h
		}
	}
}

func TestContainerdGetsTheFullName(t *testing.T) {
	var image bytes.Buffer
	o := options{root: t.TempDir(), config: "sett.json", name: "sett", version: "v1"}
	if err := o.write(&image); err != nil {
		t.Fatal(err)
	}
	archive := tar.NewReader(&image)
	seek(t, archive, "index.json")
	var index manifest
	if err := json.NewDecoder(archive).Decode(&index); err != nil {
		t.Fatal(err)
	}
	got := index.Manifests[0].Annotations["io.containerd.image.name"]
	name, err := reference.ParseNamed(got) // it rejects a short name
	if err != nil || reference.FamiliarString(name) != "sett:v1" {
		t.Errorf("the name is %s: %v", got, err)
	}
}

func TestOnlyTmpIsWritableForEveryUser(t *testing.T) {
	o := options{root: t.TempDir()}
	for _, dir := range []string{"data", "tmp"} {
		if err := os.Mkdir(filepath.Join(o.root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	var layer bytes.Buffer
	if err := o.writeLayer(&layer); err != nil {
		t.Fatal(err)
	}
	archive := tar.NewReader(&layer)
	if h := seek(t, archive, "data"); h.Mode != 0o700 || h.Uid != unprivileged {
		t.Errorf("/data has the mode %o and the owner %d", h.Mode, h.Uid)
	}
	if h := seek(t, archive, "tmp"); h.Mode != 0o1777 || h.Uid != 0 {
		t.Errorf("/tmp has the mode %o and the owner %d", h.Mode, h.Uid)
	}
}
