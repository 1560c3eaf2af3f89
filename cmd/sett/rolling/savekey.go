package rolling

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv/input"
)

// PublicSuffix turns the name of a file of private keys into that of their public keys.
const PublicSuffix = ".pub"

// MakeKey writes a private key to path and its public key beside it, and returns the public keys, one a line. It
// replaces neither file. made is false if path existed.
func MakeKey(path string) (public string, made bool, err error) {
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		if err := writePrivateKey(path); err != nil {
			return "", false, err
		}
		made = true
	}
	keys, private, err := readKeys(path)
	if err != nil {
		return "", made, err
	}
	if !private {
		return "", made, fmt.Errorf("%s has only public keys; name a new file, or that of the private key", path)
	}
	public = strings.Join(keys, "\n") + "\n"
	beside := path + PublicSuffix
	found, _, err := readKeys(beside)
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = files.Replace(beside, []byte(public))
		if err == nil {
			err = os.Chmod(beside, 0o644)
		}
	case err == nil && !slices.ContainsFunc(found, func(key string) bool { return slices.Contains(keys, key) }):
		err = fmt.Errorf("%s does not belong to the private key in %s; move it away", beside, path)
	}
	return public, made, err
}

func writePrivateKey(path string) error {
	// A private key is often moved to a safe place. A new one of its name would open none of the backups.
	if files.Exists(path + PublicSuffix) {
		return fmt.Errorf("%s exists without its private key; choose another name for a new key", path+PublicSuffix)
	}
	key, err := backup.NewKey()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return files.Replace(path, key)
}

// readKeys returns the public keys for a key file, and reports whether the file has their private keys.
func readKeys(path string) (public []string, private bool, err error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, false, err
	}
	secret, err := backup.ParseKeys(text)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", path, err)
	}
	return strings.Fields(secret.PublicKeys()), bytes.Contains(text, []byte("AGE-SECRET-KEY-")), nil
}
