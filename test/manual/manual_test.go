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
	docsDir = "../../docs"
	index   = "docs/README.md"

	maxGuideWords = 2500 // a quarter of an hour of reading
	maxWords      = 60000
)

var (
	repository = os.DirFS(path.Dir(docsDir))

	pagePath = regexp.MustCompile(`docs/[\w/.-]+\.(?:md|png|svg)(?:#[\w-]+)?`)
	webLink  = regexp.MustCompile(`https?://[^\s)"]+`)

	generated = regexp.MustCompile(`(?s)<!-- generated -->.*?<!-- end generated -->`)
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
	listed := append(links(index, read(t, index)), index)
	for _, name := range files(t, "docs") {
		if path.Ext(name) == ".md" && !slices.Contains(listed, name) {
			t.Errorf("%s lacks %s", index, name)
		}
	}
}

// Text between the markers does not count, because a test writes it from the code.
func TestManualIsShort(t *testing.T) {
	const remedy = "say each thing once, and leave internals to the comments of the code"
	total := 0
	for _, name := range files(t, "docs") {
		if path.Ext(name) != ".md" {
			continue
		}
		n := words(generated.ReplaceAllString(read(t, name), ""))
		total += n
		isGuide := slices.Contains([]string{"docs/use", "docs/run", "docs/etcd"}, path.Dir(name))
		if isGuide && n > maxGuideWords {
			t.Errorf("%s has %d words, want at most %d; %s", name, n, maxGuideWords, remedy)
		}
	}
	t.Logf("the manual has %d hand-written words", total)
	if total > maxWords {
		t.Errorf("the manual has %d hand-written words, want at most %d; %s", total, maxWords, remedy)
	}
}
