package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// maxReceiptBytes is above the size of the ticks of the longest journal.
const maxReceiptBytes = 8 << 20

var receiptFormat = framing.Format{Magic: "SETTRCPT", Version: 1, Name: "receipt"}

// ErrNoReceipt means that a node can't verify an encrypted file. The file may be intact.
var ErrNoReceipt = errors.New("the encrypted file has no valid receipt")

// Receipt describes an encrypted file to the nodes, which can't decrypt it. It is stored as plain text, without the
// authors and the content of the setup. A restore does not need it.
type Receipt struct {
	// SHA256 is the hash of the encrypted bytes, and Keys the fingerprint of their public keys.
	SHA256   []byte
	Keys     string
	Node     string
	Revision kv.Revision
	Manifest manifest.Manifest
}

func (f File) receiptName() string {
	return "receipts/" + strings.TrimSuffix(strings.TrimPrefix(f.Name(), "changes/"), ".backup.age") + ".receipt"
}

// PutReceipt stores the receipt of f. Call it before f becomes visible, so that a crash leaves no file without one.
func (s Series) PutReceipt(ctx context.Context, f File, r Receipt) error {
	r.Manifest.Authors, r.Manifest.Source = nil, nil
	if r.Manifest.Setup != nil {
		r.Manifest.Setup = &manifest.Setup{}
	}
	b := bytes.NewBuffer(binary.AppendUvarint(append(receiptFormat.Begin(), r.SHA256...), uint64(r.Revision)))
	if err := r.Manifest.Write(b); err != nil {
		return err
	}
	b.WriteString(f.Name() + " " + r.Keys + " " + r.Node)
	return s.Target.Put(ctx, f.receiptName(), func(w io.Writer) error {
		_, err := w.Write(framing.Seal(b.Bytes()))
		return err
	})
}

// DeleteReceipt deletes the receipt of f, if it has one.
func (s Series) DeleteReceipt(ctx context.Context, f File) {
	if f.Encrypted {
		_ = s.Target.Delete(ctx, f.receiptName()) // it may be absent, and one that stays does no harm
	}
}

func (s Series) receipt(ctx context.Context, f File) (Receipt, error) {
	file, err := s.Target.Open(ctx, f.receiptName())
	if err != nil {
		// The error of a Target need not tell an absent file from an outage.
		names, failure := s.Target.List(ctx, f.receiptName())
		if failure == nil && !slices.Contains(names, f.receiptName()) {
			err = ErrNoReceipt
		}
		return Receipt{}, err
	}
	defer file.Close()
	sealed, err := io.ReadAll(io.LimitReader(file, maxReceiptBytes))
	if err != nil {
		return Receipt{}, fmt.Errorf("read its receipt: %w", err)
	}
	return f.decodeReceipt(sealed)
}

func (f File) decodeReceipt(sealed []byte) (Receipt, error) {
	b, err := receiptFormat.Unseal(sealed)
	if err != nil || len(b) < sha256.Size {
		return Receipt{}, ErrNoReceipt
	}
	rest := bytes.NewBuffer(b[sha256.Size:])
	rev, badRevision := binary.ReadUvarint(rest)
	m, err := manifest.Read(rest)
	text, named := strings.CutPrefix(rest.String(), f.Name()+" ")
	keys, node, _ := strings.Cut(text, " ")
	if badRevision != nil || err != nil || !named {
		return Receipt{}, ErrNoReceipt
	}
	return Receipt{SHA256: b[:sha256.Size], Keys: keys, Node: node, Revision: kv.Revision(rev), Manifest: *m}, nil
}
