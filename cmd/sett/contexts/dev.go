package contexts

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"
)

// Each sett dev locks a file beside the contexts, which lists its endpoints. The lock ends with the process, so the
// file of a killed one has no effect.
const devPrefix = "running-dev-"

// MarkDev records that sett dev runs at the endpoints, until end is called. path is that of the file of contexts.
func MarkDev(path string, endpoints []string) (end func(), err error) {
	if path == "" {
		return func() {}, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), devPrefix)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString(strings.Join(endpoints, "\n"))
	lock := flock.New(f.Name())
	end = func() {
		_ = os.Remove(f.Name()) // without the lock, it has no effect
		lock.Close()
	}
	if err := errors.Join(err, f.Close(), lock.Lock()); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

// BesideDev reports whether sett dev runs, and p is another cluster. path is that of the file of contexts.
func BesideDev(path string, p Profile) bool {
	entries, _ := os.ReadDir(filepath.Dir(path)) // MarkDev would have failed too
	var running []Profile
	for _, e := range entries {
		if file := filepath.Join(filepath.Dir(path), e.Name()); strings.HasPrefix(e.Name(), devPrefix) && isLocked(file) {
			text, _ := os.ReadFile(file) // without endpoints it is another cluster
			running = append(running, Profile{Endpoints: strings.Fields(string(text))})
		}
	}
	urls, _ := p.URLs() // the command reports bad ones
	return len(running) > 0 && !slices.ContainsFunc(running, func(dev Profile) bool { return dev.covers(urls) })
}

func isLocked(file string) bool {
	lock := flock.New(file, flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	free, err := lock.TryRLock()
	return err == nil && !free
}
