package fsm

import (
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/snapshot"
)

// PrintState prints the state of a data store for people: what its label and its newest commit contain, and the metadata.
func PrintState(w io.Writer, l snapshot.Label, r *engine.Reader) error {
	if l.State != nil {
		if s, err := command.DecodeStaging(l.State); err != nil {
			fmt.Fprintln(w, "unfinished commands:", err)
		} else {
			fmt.Fprintln(w, "unfinished commands:", s)
		}
	}
	s, err := mvcc.DecodeState(r.State())
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "state: applied entry %d of term %d, feature level %d, cluster time %s\n",
		s.Whole(), s.Term, s.Level, time.UnixMilli(int64(s.Clock)).UTC().Format(time.RFC3339))
	if s.Sub != 0 {
		fmt.Fprintf(w, "applied in part: %d commands of entry %d\n", s.Sub, s.Index)
	}
	fmt.Fprintf(w, "data: revision %d, %d keys, %d bytes, in set %d, which began at revision %d; newest set %d; %d bytes written in all\n",
		s.Rev, s.Keys, s.Live, s.Set, s.Base, s.Sets, s.Written)
	fmt.Fprintf(w, "history: from revision %d, %d bytes, removed up to revision %d\n", s.Compact, s.History, s.Trimmed)
	fmt.Fprintf(w, "stored results: %d, %d bytes\n", s.Results, s.ResultBytes)
	return printRange(w, r, engine.ScanOptions{Start: mvcc.MetadataKey(""), End: []byte{mvcc.SpaceMetadata + 1}})
}

// PrintKeys prints all other keys of a data store. It uses constant memory.
func PrintKeys(w io.Writer, r *engine.Reader) error {
	if err := printRange(w, r, engine.ScanOptions{End: mvcc.MetadataKey("")}); err != nil {
		return err
	}
	return printRange(w, r, engine.ScanOptions{Start: []byte{mvcc.SpaceMetadata + 1}})
}

func printRange(w io.Writer, r *engine.Reader, o engine.ScanOptions) error {
	it := r.Scan(o)
	defer it.Close()
	for it.Next() {
		text, err := describe(it.Key(), it.Value())
		if err != nil {
			text = fmt.Sprintf("%q cannot be read: %v", it.Key(), err)
		}
		if _, err := fmt.Fprintln(w, text); err != nil {
			return err
		}
	}
	return it.Err()
}

func describe(k, v []byte) (string, error) {
	if text, err := results.Describe(k, v); text != "" {
		return text, err
	}
	switch name := string(k[1:]); {
	case k[0] == mvcc.SpaceMetadata && name == metaDigest:
		c, err := integrity.DecodeCheckpoint(v)
		d := c.Digest.Report(c.Rev)
		return fmt.Sprintf("digest: revision %d, hash %s, content hash %s", d.Revision, d.Hash, d.ContentHash), err
	case k[0] == mvcc.SpaceMetadata && name == metaStandby:
		return describeRole(v)
	case k[0] == mvcc.SpaceMetadata:
		return name + ": " + codec.PreviewJSON(v), nil
	}
	return mvcc.Describe(k, v)
}
