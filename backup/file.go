package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Files are compressed with zstd, and may then be encrypted with age. Unwrap detects both by their magic
// bytes, so it accepts plain files too.
const (
	// windowBytes is half the memory of a compressor's history, and maxWindowBytes bounds that of a decompressor.
	windowBytes    = 512 << 10
	maxWindowBytes = 8 << 20
	// maxWorkFactor bounds scrypt's memory for a pass phrase to 2^18 KiB, or 256 MiB. It is age's default.
	maxWorkFactor = 18
)

// Compress returns a writer that compresses a backup into w. Closing it completes the stream but does not close w.
func Compress(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithEncoderConcurrency(1))
}

// WriteCompressed is like [Write], but compresses the file. Another goroutine may write to w while it reads src.
func WriteCompressed(w io.Writer, src kv.Backup) (Summary, error) {
	z, err := Compress(w)
	if err != nil {
		return Summary{}, err
	}
	sum, err := writeFile(z, src, true)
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
	r, rerr := age.NewScryptRecipient(text)
	id, err := age.NewScryptIdentity(text)
	if err := cmp.Or(rerr, err); err != nil {
		return nil, fmt.Errorf("use the pass phrase: %w", err)
	}
	id.SetMaxWorkFactor(maxWorkFactor)
	return &Secret{recipients: []age.Recipient{r}, identities: []age.Identity{id}}, nil
}

// ParsePassPhrase returns the Secret for the content of a pass phrase file. The pass phrase is the file's text without
// the blanks around it, in whatever encoding an editor has saved it. If the file is not text, it is the file's bytes.
//
// The Secret also decrypts with the file's bytes, because earlier versions encrypted with those.
func ParsePassPhrase(file []byte) (*Secret, error) {
	raw := string(bytes.TrimRight(file, "\r\n"))
	if raw == "" {
		return nil, errors.New("the file has no pass phrase in it")
	}
	legacy, err := PassPhrase(raw)
	if err != nil {
		return nil, err
	}
	text, err := input.Decode(file)
	phrase := input.Secret(string(text))
	switch {
	case err != nil || !utf8.Valid(text) || phrase == raw:
		return legacy, nil //nolint:nilerr // a file that is no text is a pass phrase of raw bytes
	case phrase == "": // Encrypt rejects it
		return &Secret{identities: legacy.identities}, nil
	}
	s, err := PassPhrase(phrase)
	if err != nil {
		return nil, err
	}
	s.identities = append(s.identities, legacy.identities...)
	return s, nil
}

// ParseKeys parses the content of an age key file: either private keys, as age-keygen writes them, or public keys. The
// file may have a byte order mark, UTF-16, CRLF, comments, and blanks around its lines. An error names the line, but
// never has its text.
func ParseKeys(file []byte) (*Secret, error) {
	text, err := input.Decode(file)
	if err != nil {
		return nil, fmt.Errorf("read the key file: %w", err)
	}
	s := &Secret{}
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		err := s.addKey(input.Secret(line))
		if err != nil {
			return nil, fmt.Errorf("line %d %w", i+1, err)
		}
		if len(s.identities) != 0 && len(s.identities) != len(s.recipients) {
			return nil, fmt.Errorf("line %d mixes private and public keys; keep each kind in a file of its own", i+1)
		}
	}
	if len(s.recipients) == 0 {
		return nil, errors.New("the key file contains no private or public age keys; see sett secret backup-key")
	}
	return s, nil
}

// NewKey returns the content of a key file with a new private key, for ParseKeys.
func NewKey() ([]byte, error) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return fmt.Appendf(nil, "# public key: %s\n%s\n", id.Recipient(), id), nil
}

// addKey adds the key of a line, unless the line is empty. It drops the errors of age, which can quote the line.
func (s *Secret) addKey(line string) error {
	if line == "" {
		return nil
	}
	recipients, err := age.ParseRecipients(strings.NewReader(line))
	if err == nil {
		s.recipients = append(s.recipients, recipients...)
		return nil
	}
	ids, err := age.ParseIdentities(strings.NewReader(line))
	if err != nil {
		return errors.New("is not one whole age key: a public one begins with age1, a private one with " +
			"AGE-SECRET-KEY-, and a comment with #; SSH keys, plugins and encrypted keys don't work")
	}
	s.identities = append(s.identities, ids...)
	switch id := ids[0].(type) {
	case *age.X25519Identity:
		s.recipients = append(s.recipients, id.Recipient())
	case *age.HybridIdentity:
		s.recipients = append(s.recipients, id.Recipient())
	}
	return nil
}

// Encrypt returns a writer that encrypts into w. Closing it completes the stream but does not close w.
func (s *Secret) Encrypt(w io.Writer) (io.WriteCloser, error) {
	if len(s.recipients) == 0 {
		return nil, errors.New("the pass phrase file has only blanks in it")
	}
	return age.Encrypt(w, s.recipients...)
}

// ErrEncrypted matches the error for an encrypted file that the given secret does not open.
var ErrEncrypted = errors.New("the backup is encrypted")

// decrypt returns the content of the age file in r. s may be nil.
func (s *Secret) decrypt(r io.Reader) (io.Reader, error) {
	if s != nil && len(s.identities) == 0 {
		return nil, &kv.Error{Code: kv.CodeInvalidArgument, Msg: "the backup is encrypted, and a public key can't open it; give its pass phrase or private key", Err: ErrEncrypted}
	}
	if s == nil {
		return nil, &kv.Error{Code: kv.CodeInvalidArgument, Msg: "the backup is encrypted; give its pass phrase or private key", Err: ErrEncrypted}
	}
	plain, err := age.Decrypt(r, s.identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, &kv.Error{Code: kv.CodeInvalidArgument, Msg: "the backup cannot be decrypted; check the pass phrase or key", Err: errors.Join(ErrEncrypted, err)}
	}
	if err != nil {
		return nil, fmt.Errorf("the header of the encrypted backup is corrupt or truncated: %w", err)
	}
	return plain, nil
}
