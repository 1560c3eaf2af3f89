package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	docsDir = "../../../docs"
	index   = "docs/README.md"

	maxGuideWords     = 1800 // ten minutes of reading
	maxUseAndRunWords = 20000
)

var (
	repository = os.DirFS(path.Dir(docsDir))

	// signposts are the pages that the messages, alerts, chart and systemd unit of version 0.1.0 name. Each only links
	// to the page with the content.
	signposts = []string{"docs/api.md", "docs/backup.md", "docs/install.md", "docs/kubernetes.md", "docs/recovery.md"}

	// mayNameSignposts has this file, and those with the text of wire.NoSuchResource, which must not change.
	mayNameSignposts = []string{"internal/testing/manual/manual_test.go", "wire/problem.go", "client/failures_test.go"}

	pagePath = regexp.MustCompile(`docs/[\w/.-]+\.(?:md|png|svg)(?:#[\w-]+)?`)
	webLink  = regexp.MustCompile(`https?://[^\s)"]+`)
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// files lists the files below dir, without build output, test data and the hidden directories of tools.
func files(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := fs.WalkDir(repository, dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name[0] == '.' && path.Dir(name) == "." && !slices.Contains([]string{".", ".ci", ".github"}, name)
		if d.IsDir() && (hidden || name == "bin" || name == "dist" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if d.Type().IsRegular() {
			names = append(names, name)
		}
		return nil
	})
	if err != nil || len(names) == 0 {
		t.Fatalf("%s has %d files: %v", dir, len(names), err)
	}
	return names
}

// mentions returns the paths of pages in a text. It ignores binary files, and the addresses of other projects.
func mentions(text string) []string {
	if !strings.Contains(text, "docs/") || strings.Contains(text, "\x00") {
		return nil
	}
	text = webLink.ReplaceAllStringFunc(text, func(url string) string {
		_, ours, _ := strings.Cut(url, "github.com/settkv/sett/")
		return ours
	})
	return pagePath.FindAllString(text, -1)
}

func TestLinksLeadToPagesAndHeadings(t *testing.T) {
	checked := map[string]int{} // by the extension of the linking file
	for _, name := range files(t, ".") {
		text := read(t, name)
		targets := mentions(text)
		if path.Ext(name) == ".md" {
			targets = append(targets, links(name, text)...)
		}
		slices.Sort(targets)
		for _, target := range slices.Compact(targets) {
			checked[path.Ext(name)]++
			page, anchor, _ := strings.Cut(target, "#")
			switch _, err := fs.Stat(repository, page); {
			case err != nil:
				t.Errorf("%s links to %s: %v", name, target, err)
			case slices.Contains(signposts, page) && !slices.Contains(mayNameSignposts, name):
				t.Errorf("%s links to %s, which only names another page; link to that one", name, target)
			case anchor != "" && !anchors(read(t, page))[anchor]:
				t.Errorf("%s links to %s, but that page has no such heading", name, target)
			}
		}
	}
	for _, ext := range []string{".md", ".go", ".yml", ".yaml", ".sh", ".service"} {
		if checked[ext] == 0 {
			t.Errorf("no link was found in any %s file", ext)
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	listed := slices.Concat(links(index, read(t, index)), signposts, []string{index})
	for _, name := range files(t, "docs") {
		if path.Ext(name) == ".md" && path.Dir(name) != "docs/adr" && !slices.Contains(listed, name) {
			t.Errorf("%s lacks %s", index, name)
		}
	}
}

func TestGuidesAreShort(t *testing.T) {
	const remedy = "move tables and rare cases to docs/reference"
	total := map[string]int{}
	for _, dir := range []string{"docs/use", "docs/run", "docs/etcd"} {
		for _, name := range files(t, dir) {
			n := words(read(t, name))
			total[dir] += n
			if n > maxGuideWords {
				t.Errorf("%s has %d words, want at most %d; %s", name, n, maxGuideWords, remedy)
			}
		}
	}
	if n := total["docs/use"] + total["docs/run"]; n > maxUseAndRunWords {
		t.Errorf("docs/use and docs/run have %d words, want at most %d; %s", n, maxUseAndRunWords, remedy)
	}
}
