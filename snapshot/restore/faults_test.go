package restore_test

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"testing/iotest"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

// step is a step of the runner at which a test makes it fail.
type step string

const (
	never    step = ""
	atLimits step = "limits"
	atKeys   step = "keys"
	atUsers  step = "users"
	atSwitch step = "switch"
)

// causes has a part of the error of each failure.
var causes = map[step]string{
	atLimits: "restore the settings", atKeys: "planted", atUsers: "no policy planted", atSwitch: "planted",
}

var errPlanted = &restore.SourceError{Cause: "a planted fault"}

// faulty is a source whose settings or last token the cluster rejects, or that breaks after its first or last key.
type faulty struct {
	restore.Source
	at    step
	setup *restore.Setup
}

func failingAt(at step, src restore.Source, o restore.Options) restore.Source {
	f := &faulty{Source: src, at: at}
	switch chain, isChain := src.(*source.Chain); {
	case at == never:
		return src
	case isChain && o.Switches() && !o.Offline && !o.DryRun:
		return faultyChain{f, chain}
	}
	return f
}

func (f *faulty) Describe() restore.Description {
	d := f.Source.Describe()
	if d.Setup != nil && f.setup == nil {
		s := *d.Setup
		if f.at == atLimits {
			s.Settings = new(*s.Settings)
			s.Settings.MaxKeyBytes = kv.MaxKeyBytesBound + 1
		}
		if f.at == atUsers {
			bad := kv.AccessChange{SetToken: &kv.Token{Name: "last", Policy: "planted", Hash: kv.RandomHash()}}
			s.Access = slices.Insert(slices.Clone(s.Access), len(s.Access)-1, bad)
		}
		f.setup = &s
	}
	d.Setup = f.setup
	return d
}

func (f *faulty) Read(ctx context.Context, use func(kv.Backup) error) error {
	return f.Source.Read(ctx, func(b kv.Backup) error { return use(&faultyEntries{Backup: b, at: f.at}) })
}

type faultyEntries struct {
	kv.Backup
	at    step
	begun bool
	err   error
}

func (b *faultyEntries) Err() error { return cmp.Or(b.err, b.Backup.Err()) }

func (b *faultyEntries) Next() bool {
	more := b.Backup.Next()
	if b.at == atKeys && b.begun || b.at == atSwitch && !more {
		b.err = errPlanted
	}
	b.begun = true
	return more && b.err == nil
}

// faultyChain breaks only in the upload. At the switch, the node has every byte of it.
type faultyChain struct {
	*faulty
	chain *source.Chain
}

func (f faultyChain) Read(ctx context.Context, use func(kv.Backup) error) error {
	return f.chain.Read(ctx, use)
}

func (f faultyChain) WriteBackup(ctx context.Context, w io.Writer, use func(kv.Backup) error) error {
	var file bytes.Buffer
	if err := f.chain.WriteBackup(ctx, &file, use); err != nil {
		return err
	}
	_, err := io.Copy(w, breaking(f.at, file.Bytes()))
	return err
}

func breaking(at step, file []byte) io.Reader {
	if at == atKeys {
		file = file[:len(file)*3/4]
	} else if at != atSwitch {
		return bytes.NewReader(file)
	}
	return io.MultiReader(bytes.NewReader(file), iotest.ErrReader(errPlanted))
}
