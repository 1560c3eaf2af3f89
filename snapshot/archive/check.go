package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// checkParallel is the number of files that a check reads at a time. Each needs the memory of its biggest value.
const checkParallel = 4

// The reasons for which a chain fails its check, besides a [GapError], [ErrCorrupt] and [ErrNoReceipt].
var (
	ErrNoFull    = errors.New("the target has no full backup of the cluster")
	ErrOtherKeys = errors.New("the file was written with another backup-key-file")
	errNoSetup   = errors.New("the target lacks the file with the newest tokens, policies, quotas and settings")
	errForked    = errors.New("it continues other revisions than the file before it")
)

// Broken reports whether an error of a [Checker] is a defect of the chain, and not a failure to read the target.
func Broken(err error) bool {
	defects := []error{ErrNoFull, ErrOtherKeys, ErrCorrupt, ErrNoReceipt, errNoSetup, errForked}
	return errors.As(err, new(*GapError)) || slices.ContainsFunc(defects, func(d error) bool { return errors.Is(err, d) })
}

// Budget bounds the work that one check repeats. Files and hours take turns. New ones are always read.
type Budget struct {
	// Hours is the number of past hours that are listed again, and Files that of the journals that are visited again.
	Hours, Files int
	// Bytes is how much is read again, on average. A visit beyond that compares only the size.
	Bytes int64
}

// Checker finds out again and again whether the newest chain of a series can be restored.
// Verify may be called at any time, but only one Check may run.
type Checker struct {
	budget     Budget
	hours      map[time.Time][]File
	chainBytes int64

	mu    sync.Mutex
	round int
	files map[string]checked
}

// checked is the result of reading a file. Its manifest has only the tick of the base, and no content in its setup.
type checked struct {
	revision      kv.Revision
	manifest      manifest.Manifest
	keys, node    string
	bytes         int64
	err           error
	read, visited int   // rounds
	after         Point // a point beyond its base that the journal is known to continue
}

// NewChecker returns a Checker that has read nothing.
func NewChecker(b Budget) *Checker { return &Checker{budget: b, files: map[string]checked{}} }

// Verify reads a file to its end, and returns the node and the revision of its header. The error is a *[FileError].
func (c *Checker) Verify(ctx context.Context, a Access, f File) (kv.BackupHeader, error) {
	found := c.read(ctx, a, f, Point{})
	return kv.BackupHeader{Node: found.node, Revision: found.revision}, found.failure(a, f)
}

func (k checked) failure(a Access, f File) error {
	switch {
	case k.err != nil:
		return &FileError{f.Name(), k.err}
	case k.keys != a.Keys:
		return &FileError{f.Name(), ErrOtherKeys}
	}
	return nil
}

// read verifies a file, notes whether it continues from, and remembers the result.
func (c *Checker) read(ctx context.Context, a Access, f File, from Point) checked {
	r, size, err := a.verify(ctx, f)
	k := checked{revision: r.Revision, keys: r.Keys, node: r.Node, bytes: size, err: err}
	m := r.Manifest
	if m.Continues(from.Revision, from.Time) {
		k.after = from
	}
	base := slices.Clone(m.Ticks[:min(1, len(m.Ticks))])
	k.manifest = manifest.Manifest{Time: m.Time, Ticks: base, SetupSum: m.SetupSum, Applied: m.Applied}
	if f.Base == 0 {
		k.manifest.Corrections = m.Corrections // for the times in errors
	}
	if m.Setup != nil {
		k.manifest.Setup = &manifest.Setup{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k.read, k.visited = c.round, c.round
	c.files[f.Name()] = k
	return k
}

// known returns the last result for a file. ok is false if there is none, or the file could not be read.
func (c *Checker) known(f File) (k checked, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok = c.files[f.Name()]
	return k, ok && (k.err == nil || errors.Is(k.err, ErrCorrupt))
}

// visit reads a file if it is new, if its size has changed, or if the budget has paid for the whole chain since.
func (c *Checker) visit(ctx context.Context, a Access, f File) error {
	defer a.Progress()
	k, ok := c.known(f)
	if ok && int64(c.round-k.read)*c.budget.Bytes < max(c.chainBytes, k.bytes) {
		size, err := a.Target.Size(ctx, f.Name())
		if k.err != nil || err == nil && size == k.bytes {
			c.mu.Lock()
			defer c.mu.Unlock()
			k.visited = c.round
			c.files[f.Name()] = k
			return k.failure(a, f)
		}
	}
	return c.read(ctx, a, f, k.after).failure(a, f)
}

// Check plans a restore of the newest revision and setup, as a restore does, and verifies the files that it would read.
func (c *Checker) Check(ctx context.Context, a Access) (*Plan, error) {
	c.mu.Lock()
	c.round++
	c.mu.Unlock()
	p, err := c.check(ctx, a)
	if err != nil && !errors.Is(err, ErrCorrupt) && c.hours != nil {
		// A backlog may have arrived in a past hour, or another node may just have deleted the chain for a newer one.
		c.Relist()
		p, err = c.check(ctx, a)
	}
	return p, err
}

// Relist makes the next check list all hours of the chain. No check may be running.
func (c *Checker) Relist() { c.hours = nil }

func (c *Checker) check(ctx context.Context, a Access) (*Plan, error) {
	chain, err := c.open(ctx, a)
	if err != nil {
		return nil, err
	}
	if _, err := chain.Setup(ctx); err != nil {
		return nil, err
	}
	p, err := chain.Plan(ctx, time.Time{})
	if err != nil {
		return nil, err
	}
	for _, part := range p.parts {
		k, _ := c.known(part.File)
		if err := k.failure(a, part.File); err != nil { // from its last turn
			return nil, err
		}
		if k.after == part.from || part.Base == part.from.Revision && k.manifest.Continues(part.Base, part.from.Time) {
			continue
		}
		k = c.read(ctx, a, part.File, part.from)
		if k.err != nil || k.after != part.from {
			return nil, &FileError{part.Name(), cmp.Or(k.err, errForked)}
		}
	}
	return p, nil
}

// open lists and visits the newest full backup and the journals after it.
func (c *Checker) open(ctx context.Context, a Access) (*Archive, error) {
	fulls, err := a.Fulls(ctx)
	if len(fulls) == 0 {
		return nil, cmp.Or(err, ErrNoFull)
	}
	full := fulls[len(fulls)-1]
	if err := c.visit(ctx, a, full); err != nil {
		return nil, err
	}
	start, _ := c.known(full)
	journals, err := c.list(ctx, a, start.manifest.Time)
	if err != nil {
		return nil, err
	}
	c.keepOnly(append([]File{full}, journals...))
	head := func(_ context.Context, f File) (Point, *manifest.Manifest, error) {
		k, _ := c.known(f)
		return Point{k.revision, k.manifest.Time}, &k.manifest, k.failure(a, f)
	}
	chain := &Archive{
		Series: a.Series, fulls: []File{full}, journals: journals, head: head, corrections: start.manifest.Corrections,
	}
	return chain, c.visitSome(ctx, a, journals)
}

// list returns the journals from the time since on.
func (c *Checker) list(ctx context.Context, a Access, since time.Time) (journals []File, err error) {
	hours, err := a.Hours(ctx)
	if err != nil {
		return nil, err
	}
	hours = slices.DeleteFunc(hours, func(h time.Time) bool { return h.Before(since.Truncate(time.Hour)) })
	past := map[time.Time][]File{}
	for i, hour := range hours {
		files, ok := c.hours[hour]
		if !ok || (i+c.round*c.budget.Hours)%len(hours) < c.budget.Hours {
			files, err = a.Journals(ctx, hour)
			if err != nil {
				return nil, err
			}
			a.Progress()
		}
		if i < len(hours)-1 {
			past[hour] = files
		}
		journals = append(journals, files...)
	}
	c.hours = past
	return slices.DeleteFunc(journals, func(j File) bool { return j.Time.Before(since) }), nil
}

// keepOnly forgets the files outside the chain, unless they are too new for its listing.
func (c *Checker) keepOnly(chain []File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := make(map[string]bool, len(chain))
	c.chainBytes = 0
	for _, f := range chain {
		name := f.Name()
		names[name] = true
		c.chainBytes += c.files[name].bytes
	}
	maps.DeleteFunc(c.files, func(name string, k checked) bool { return !names[name] && k.read < c.round })
}

// visitSome visits the new journals, and those whose last visit is the longest ago.
func (c *Checker) visitSome(ctx context.Context, a Access, journals []File) error {
	var unread, others []File
	visited := map[File]int{}
	for _, j := range journals {
		if k, ok := c.known(j); ok {
			others = append(others, j)
			visited[j] = k.visited
		} else {
			unread = append(unread, j)
		}
	}
	slices.SortFunc(others, func(a, b File) int { return cmp.Compare(visited[a], visited[b]) })
	for files := range slices.Chunk(slices.Concat(unread, others[:min(len(others), c.budget.Files)]), checkParallel) {
		errs := wait.Each(files, func(_ int, f File) error { return c.visit(ctx, a, f) })
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}
