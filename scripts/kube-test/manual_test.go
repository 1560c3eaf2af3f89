//go:build kube

package kubetest

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// block is a code block of the manual, and the text before it.
type block struct{ text, code string }

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile("../../" + path)
	must(t, err)
	return string(text)
}

// manual returns the code blocks of a section of the guide for kubeadm.
func manual(t *testing.T, heading string) []block {
	_, section, _ := strings.Cut(readFile(t, "docs/etcd/stand-in.md"), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []block
	for _, m := range regexp.MustCompile("(?s)(.*?)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block{m[1], strings.TrimSpace(m[2])})
	}
	if len(blocks) == 0 {
		t.Fatalf("the guide has no commands under %q", heading)
	}
	return blocks
}

// follow runs each block on the first host, or on each in turn if its text says so.
func follow(all []host, blocks ...block) {
	for _, b := range blocks {
		for i, h := range all {
			if i == 0 || strings.Contains(b.text, "On each machine") {
				h.run(b.code)
			}
		}
	}
}
