package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/settkv/sett/kv"
)

// Files are compressed with zstd, and may then be encrypted with age. Unwrap detects both by their magic
// bytes, so it accepts plain files too.
const (
	zstdMagic = "\x28\xb5\x2f\xfd"
	ageMagic  = "age-encryption.org/"
	// windowBytes bounds the memory of a compressor, and maxWindowBytes that of a decompressor.
	windowBytes    = 1 << 20
	maxWindowBytes = 8 << 20
	// maxWorkFactor bounds scrypt's memory for a pass phrase to 2^18 KiB, or 256 MiB. It is age's default.
	maxWorkFactor = 18
)

// Compress returns a writer that compresses a backup into w. Closing it completes the stream but does not close w.
func Compress(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
}

// WriteCompressed is like [Write], but compresses the file.
func WriteCompressed(w io.Writer, src kv.Backup) (Summary, error) {
	z, err := Compress(w)
	if err != nil {
		return Summary{}, err
	}
	sum, err := Write(z, src)
	if err != nil {
		return sum, err // without Close, the compressed data is incomplete too
	}
	return sum, z.Close()
}

// Secret encrypts and decrypts backups. A Secret made from public keys can only encrypt.
type Secret struct {
	recipients []age.Recipient
	identities []age.Identity
}

// PassPhrase returns a Secret that encrypts and decrypts with the pass phrase text.
func PassPhrase(text string) (*Secret, error) {
	r, err := age.NewScryptRecipient(text)
	if err != nil {
		return nil, fmt.Errorf("use the pass phrase: %w", err)
	}
	id, err := age.NewScryptIdentity(text)
	if err != nil {
		return nil, fmt.Errorf("use the pass phrase: %w", err)
	}
	id.SetMaxWorkFactor(maxWorkFactor)
	return &Secret{recipients: []age.Recipient{r}, identities: []age.Identity{id}}, nil
}

// ParseKeys parses the content of an age key file: either private keys, as age-keygen writes them, or public keys.
func ParseKeys(file []byte) (*Secret, error) {
	ids, err := age.ParseIdentities(bytes.NewReader(file))
	if err != nil {
		recipients, rerr := age.ParseRecipients(bytes.NewReader(file))
		if rerr != nil {
			return nil, errors.New("the key file contains no private or public age keys; create one with age-keygen")
		}
		return &Secret{recipients: recipients}, nil
	}
	s := &Secret{identities: ids}
	for _, id := range ids {
		switch id := id.(type) {
		case *age.X25519Identity:
			s.recipients = append(s.recipients, id.Recipient())
		case *age.HybridIdentity:
			s.recipients = append(s.recipients, id.Recipient())
		}
	}
	return s, nil
}

// Encrypt returns a writer that encrypts into w. Closing it completes the stream but does not close w.
func (s *Secret) Encrypt(w io.Writer) (io.WriteCloser, error) { return age.Encrypt(w, s.recipients...) }

// source wraps the io.ErrUnexpectedEOF of a broken connection. Between two files, the decompressor treats the unwrapped
// error as the end of the data, so a chain would look complete without its last files.
type source struct{ r io.Reader }

func (s source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("the stream was interrupted: %w", err)
	}
	return n, err
}

// Unwrap returns the content of r, decrypted and decompressed as needed. secret may be nil if r is not encrypted. The
// caller must close the result; that does not close r.
func Unwrap(r io.Reader, secret *Secret) (io.ReadCloser, error) {
	br := bufio.NewReaderSize(source{r}, 64<<10)
	if head, _ := br.Peek(len(ageMagic)); string(head) == ageMagic { // a read reports the error again
		if secret == nil || len(secret.identities) == 0 {
			return nil, kv.Errorf(kv.CodeInvalidArgument, "the backup is encrypted; give its pass phrase or private key")
		}
		plain, err := age.Decrypt(br, secret.identities...)
		if noMatch := (*age.NoIdentityMatchError)(nil); errors.As(err, &noMatch) {
			return nil, &kv.Error{Code: kv.CodeInvalidArgument, Msg: "the backup cannot be decrypted; check the pass phrase or key", Err: err}
		}
		if err != nil {
			return nil, fmt.Errorf("the header of the encrypted backup is corrupt or truncated: %w", err)
		}
		br = bufio.NewReaderSize(plain, 64<<10)
	}
	if head, _ := br.Peek(len(zstdMagic)); string(head) != zstdMagic {
		return io.NopCloser(br), nil
	}
	d, err := zstd.NewReader(br, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindowBytes))
	if err != nil {
		return nil, fmt.Errorf("decompress backup: %w", err)
	}
	return d.IOReadCloser(), nil
}
