package rolling

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/settkv/sett/internal/base/input"
)

// Source identifies the data that a command line restores.
type Source struct {
	Name  string `json:"name"`  // the files and the flags
	Stamp string `json:"stamp"` // changes with the content of local files
}

// NewSource identifies the backups at the addresses, of which flags select a part. No pipe equals another.
func NewSource(addresses, flags []string) (s Source) {
	var names []string
	for _, address := range addresses {
		info := input.Stat(address)
		switch {
		case address == input.Stdin || info != nil && !info.IsDir() && !info.Mode().IsRegular():
			s.Stamp += rand.Text()
		case info != nil:
			abs, _ := filepath.Abs(address) // it is empty after an error
			address = cmp.Or(abs, address)
			if !info.IsDir() {
				s.Stamp += fmt.Sprintf("%d@%d ", info.Size(), info.ModTime().UnixNano())
			}
		}
		names = append(names, address)
	}
	s.Name = strings.ToValidUTF8(strings.Join(append(names, flags...), " "), "?") // it must survive JSON
	return s
}
