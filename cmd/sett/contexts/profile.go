package contexts

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Profile says where a cluster is and how to log in. It comes from the command line, from the environment or from a
// context. CACert, Cert and Key are paths, or the PEM text itself.
type Profile struct {
	Endpoints []string `json:"endpoints"`
	Token     string   `json:"token,omitempty"`
	TokenFile string   `json:"token_file,omitempty"`
	CACert    string   `json:"cacert,omitempty"`
	Cert      string   `json:"cert,omitempty"`
	Key       string   `json:"key,omitempty"`
}

// or returns p with its empty parts taken from other.
func (p Profile) or(other Profile) Profile {
	if len(p.Endpoints) == 0 {
		p.Endpoints = other.Endpoints
	}
	if p.Token == "" && p.TokenFile == "" {
		p.Token, p.TokenFile = other.Token, other.TokenFile
	}
	p.CACert, p.Cert, p.Key = cmp.Or(p.CACert, other.CACert), cmp.Or(p.Cert, other.Cert), cmp.Or(p.Key, other.Key)
	return p
}

// covers reports whether all endpoints are among those of p.
func (p Profile) covers(endpoints []string) bool {
	ours, badOurs := p.URLs()
	p.Endpoints = endpoints
	theirs, badTheirs := p.URLs()
	foreign := func(e string) bool { return !slices.Contains(ours, e) }
	return badOurs == nil && badTheirs == nil && !slices.ContainsFunc(theirs, foreign)
}

// URLs returns the endpoints as a client with the credentials of p completes them, or an error if it would reject them.
// They keep their passwords.
func (p Profile) URLs() (list []string, err error) {
	caller := network.Caller{TLS: p.CACert != "" || p.Cert != "", Login: p.Token != "" || p.TokenFile != ""}
	urls, err := caller.URLs(p.Endpoints)
	for _, u := range urls {
		list = append(list, u.String())
	}
	return list, err
}

// Credentials reads the token and the certificates of p from files. Errors name the flags of the parts.
func (p Profile) Credentials(files input.Source) (token string, trust *tls.Config, err error) {
	return p.credentials(files, "--")
}

// StandbySource returns p with the content of its files, for a cluster that logs in with it. Errors name the flags of
// the parts, which begin with prefix.
func (p Profile) StandbySource(files input.Source, prefix string) (src kv.StandbySource, err error) {
	files = files.Once()
	src = kv.StandbySource{Kind: kv.SourceSett, Endpoints: p.Endpoints, CA: p.CACert, Cert: p.Cert, Key: p.Key}
	src.Token, _, err = p.credentials(files, prefix)
	if err != nil {
		return src, err
	}
	for _, part := range []*string{&src.CA, &src.Cert, &src.Key} {
		if *part == "" || isPEM(*part) {
			continue
		}
		text, err := files.PEM(*part)
		if err != nil {
			return src, err
		}
		*part = string(text)
	}
	return src, nil
}

func (p Profile) credentials(files input.Source, prefix string) (token string, trust *tls.Config, err error) {
	token, err = p.readToken(files, prefix)
	if err != nil {
		return "", nil, err
	}
	// Messages name an embedded text by a placeholder, because it may contain a private key.
	embedded := map[string]string{}
	name := func(flag, source string) string {
		if !isPEM(source) {
			return source
		}
		placeholder := "the text of " + prefix + flag
		embedded[placeholder] = source
		return placeholder
	}
	read := input.Source(func(path string) ([]byte, error) {
		if text, ok := embedded[path]; ok {
			return []byte(text), nil
		}
		return files(path)
	})
	trust, err = ReadTLS(read, prefix, name("cacert", p.CACert), name("cert", p.Cert), name("key", p.Key))
	return token, trust, err
}

// ReadTLS reads the files that are named. Errors name them by their flags, which begin with prefix.
func ReadTLS(read input.Source, prefix, cacert, cert, key string) (trust *tls.Config, err error) {
	trust = &tls.Config{MinVersion: tls.VersionTLS12}
	if cacert != "" {
		if trust.RootCAs, err = read.CertPool(cacert); err != nil {
			return nil, fmt.Errorf("%scacert: %w", prefix, err)
		}
	}
	if (cert == "") != (key == "") {
		return nil, fmt.Errorf("%scert and %[1]skey: give both, or neither", prefix)
	}
	if cert != "" {
		pair, err := read.KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%scert and %[1]skey: %w", prefix, err)
		}
		trust.Certificates = []tls.Certificate{pair}
	}
	return trust, nil
}

func (p Profile) readToken(files input.Source, prefix string) (string, error) {
	token := input.Secret(p.Token)
	if p.TokenFile != "" {
		if token != "" {
			return "", errors.New("give either --token (SETT_TOKEN) or --token-file (SETT_TOKEN_FILE), not both")
		}
		text, err := readText(files, p.TokenFile)
		if err != nil {
			return "", fmt.Errorf("%stoken-file: %w", prefix, err)
		}
		if token = input.Secret(text); token == "" {
			return "", fmt.Errorf("%stoken-file: %s is empty", prefix, p.TokenFile)
		}
	}
	if strings.ContainsFunc(token, unicode.IsControl) {
		return "", errors.New("the token has several lines or a control character; give --token or --token-file only the token")
	}
	return bareToken(token), nil
}

// bareToken removes the quotes that docker's --env-file keeps, and the scheme of an Authorization header. A quote
// at one end stays, because users may choose their tokens.
func bareToken(text string) string {
	if last := len(text) - 1; last > 0 && text[0] == text[last] && (text[0] == '"' || text[0] == '\'') {
		text = text[1:last]
	}
	if scheme, token, ok := strings.Cut(text, " "); ok && strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return text
}

func isPEM(source string) bool { return strings.Contains(source, "-----BEGIN ") }

func readText(files input.Source, path string) (string, error) {
	data, err := files(path)
	if err != nil {
		return "", err
	}
	data, err = input.Decode(data)
	return string(data), err
}

// MakeStorable makes the paths of p absolute. It replaces the paths of streams, which can't be read again, by their content.
func (p *Profile) MakeStorable(files input.Source) error {
	p.Token = input.Secret(p.Token)
	for flag, path := range map[string]*string{"--token-file": &p.TokenFile, "--cacert": &p.CACert, "--cert": &p.Cert, "--key": &p.Key} {
		if *path == "" || isPEM(*path) {
			continue
		}
		file, err := lastingPath(*path)
		switch {
		case err != nil:
		case file != "":
			*path = file
		case path == &p.TokenFile:
			p.Token, err = p.readToken(files, "--")
			p.TokenFile = ""
			if err != nil {
				return err
			}
		default:
			if *path, err = readText(files, *path); err == nil && !isPEM(*path) {
				err = errors.New("the input is not in PEM")
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
	}
	return nil
}

// lastingPath returns the absolute path of a regular file, or "" if path names a stream.
func lastingPath(path string) (string, error) {
	if path == input.Stdin || path == "/dev/stdin" {
		return "", nil
	}
	path, err := input.Path(path)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", err
	}
	return filepath.Abs(path)
}

// Check returns the error that a client command would get with p.
func (p Profile) Check(files input.Source) error {
	if len(p.Endpoints) == 0 {
		return errors.New("a context needs --endpoints")
	}
	if _, err := p.URLs(); err != nil {
		return err
	}
	_, _, err := p.Credentials(files)
	return err
}

// PEMName returns the path of a source of PEM. It never returns the text, which may contain a private key.
func PEMName(source string) string {
	if isPEM(source) {
		return "(embedded)"
	}
	return source
}
