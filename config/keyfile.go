package config

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/settkv/sett/kv/input"
)

// ReadKeyFile reads the file of badger.encryption_key_file: one key in base64 per line, the current one first, then
// former ones. A file of exactly 16, 24 or 32 bytes that is not base64 is one raw key. Keys have 16, 24 or 32 bytes. The
// file may have a byte order mark, UTF-16, CRLF and blanks around a key. The path "-" is standard input, and an
// empty path returns no keys. Errors never show the content of the file.
func ReadKeyFile(path string) ([][]byte, error) {
	return readKeys("badger.encryption_key_file", path, isKey, "base64 of 16, 24 or 32 bytes; make one with: head -c 32 /dev/urandom | base64")
}

// Secrets returns the cluster secrets. This node shows the first one and accepts all. Secrets have at least 32 bytes. In a
// file they are written as keys are (see ReadKeyFile).
func (c *Config) Secrets() ([][]byte, error) {
	if len(c.ClusterSecrets) > 0 {
		return c.ClusterSecrets, nil
	}
	return readKeys("cluster-secret-file", c.ClusterSecretFile, isSecret, "at least 32 bytes in base64; make a secret with: sett secret new")
}

func readKeys(setting, path string, valid func([]byte) bool, want string) ([][]byte, error) {
	if path == "" {
		return nil, nil
	}
	b, err := input.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", setting, err)
	}
	// The bytes as they are come first. Every version reads them in this way, so a file keeps the key with which
	// data was encrypted, and which older nodes of the cluster have.
	forms := [][]byte{b}
	if text, err := input.Decode(b); err == nil && utf8.Valid(text) {
		text = bytes.ReplaceAll(text, []byte("\uFEFF"), nil) // files that were joined have several marks
		forms = append(forms, text, []byte(input.Secret(string(text))))
	}
	if line, ok := bytes.CutSuffix(b, []byte("\n")); ok { // a raw key with a line end
		forms = append(forms, bytes.TrimSuffix(line, []byte("\r")))
	}
	worst := 1
	for i, form := range forms {
		keys, bad := base64Keys(string(form), valid)
		switch {
		case bad == 0 && len(keys) > 0:
			return keys, nil
		case isKey(form) && valid(form) && (i == 0 || len(keys) == 0):
			return [][]byte{form}, nil
		}
		worst = max(worst, bad)
	}
	if len(bytes.TrimSpace(b)) == 0 {
		return nil, fmt.Errorf("%s %s is empty: want %s", setting, path, want)
	}
	return nil, fmt.Errorf("line %d of %s %s is no key: want %s", worst, setting, path, want)
}

// base64Keys returns the keys in the lines of text, up to bad, the first line that holds no key. bad is 0 if there is no such line.
func base64Keys(text string, valid func([]byte) bool) (keys [][]byte, bad int) {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || !valid(key) {
			return keys, i + 1
		}
		keys = append(keys, key)
	}
	return keys, 0
}

// isKey reports whether AES accepts b as a key.
func isKey(b []byte) bool { return len(b) == 16 || len(b) == 24 || len(b) == 32 }

func isSecret(b []byte) bool { return len(b) >= 32 }
