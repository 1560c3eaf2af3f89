package config

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// valueType parses and formats one kind of value.
type valueType[T any] struct {
	kind   string // for the help and the manual
	parse  func(string) (T, error)
	format func(T) string
}

// binding connects a setting to its field in Config.
type binding struct {
	kind string
	list bool
	// set parses texts into the field. A list accepts any number of texts, any other setting
	// exactly one.
	set    func(*Config, []string) error
	isZero func(*Config) bool
	clear  func(*Config)
	show   func(*Config) string
}

func bind[T comparable](t valueType[T], field func(*Config) *T) binding {
	return binding{
		kind: t.kind,
		set: func(c *Config, raw []string) (err error) {
			if len(raw) != 1 {
				return errors.New("want one value, not a list")
			}
			*field(c), err = t.parse(raw[0])
			return err
		},
		isZero: func(c *Config) bool { return *field(c) == *new(T) },
		clear:  func(c *Config) { *field(c) = *new(T) },
		show:   func(c *Config) string { return t.format(*field(c)) },
	}
}

func bindList[T any](t valueType[T], field func(*Config) *[]T) binding {
	return binding{
		kind: "list of " + t.kind,
		list: true,
		set: func(c *Config, raw []string) (err error) {
			*field(c), err = parseList(t, strings.Join(raw, ","))
			return err
		},
		isZero: func(c *Config) bool { return len(*field(c)) == 0 },
		clear:  func(c *Config) { *field(c) = nil },
		show: func(c *Config) string {
			items := make([]string, 0, len(*field(c)))
			for _, v := range *field(c) {
				items = append(items, t.format(v))
			}
			return strings.Join(items, ",")
		},
	}
}

// parseList parses items that are separated by commas. Blanks and line ends separate them too, except within a valid
// item: base64 may be wrapped over several lines.
func parseList[T any](t valueType[T], text string) (list []T, err error) {
	for item := range strings.SplitSeq(text, ",") {
		if item = unquote(item); strings.HasPrefix(item, "-") || strings.Contains(item, " -") {
			return nil, errors.New("want no item that begins with a dash; in a YAML list, indent all dashes alike and put a space after each")
		}
		if v, err := t.parse(item); err == nil && item != "" {
			list = append(list, v)
			continue
		}
		for word := range strings.FieldsSeq(item) {
			v, err := t.parse(word)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
	}
	return list, nil
}

func same(s string) string { return s }

const pathKind = "path"

// path is the type of a path, which must not be empty. Loaded.apply has expanded it.
var path = valueType[string]{pathKind, func(s string) (string, error) {
	switch word := input.Word(s); {
	case s == "":
		return "", errors.New("want a path, got nothing")
	case word == "true", word == "yes", word == "on", input.Off(word), urlStart.MatchString(word):
		return s, existing(s)
	}
	return s, nil
}, same}

// urlStart matches the scheme of a URL, also with one slash too few.
var urlStart = regexp.MustCompile(`^(\w+://|(s3|gs|file|https?):)`)

// existing returns an error unless a file has the name s, which is probably not meant as a path.
func existing(s string) error {
	if _, err := os.Lstat(s); err != nil {
		return fmt.Errorf("want a path on this machine; write ./%s if that is its name", s)
	}
	return nil
}

// directory is the type of a directory's path. It can't be standard input.
var directory = valueType[string]{pathKind, func(s string) (string, error) {
	if s == input.Stdin {
		return s, existing(s)
	}
	return path.parse(s)
}, same}

// backupTarget is the type of a directory's path or a URL. Package target checks the URL.
var backupTarget = valueType[string]{pathKind, func(s string) (string, error) {
	if strings.Contains(s, "://") {
		return s, nil
	}
	s, err := directory.parse(s)
	if err != nil {
		err = fmt.Errorf("%w; a bucket is s3://BUCKET/PREFIX", err)
	}
	return s, err
}, same}

// perSecond returns t for a rate, which may end in /s.
func perSecond[T any](t valueType[T]) valueType[T] {
	parse := t.parse
	t.parse = func(s string) (T, error) { return parse(strings.TrimSuffix(input.Word(s), "/s")) }
	return t
}

// logPath is the type of a log's path. - and stdout are standard output.
var logPath = valueType[string]{pathKind, func(s string) (string, error) {
	switch input.Word(s) {
	case "stdout":
		return "-", nil
	case "stderr":
		return "", errors.New("want a path, or - for standard output; write ./stderr if that is its name")
	}
	return path.parse(s)
}, same}

// orZero returns t for a value that is zero if its text satisfies isZero.
func orZero[T any](t valueType[T], isZero func(string) bool) valueType[T] {
	parse := t.parse
	t.parse = func(s string) (zero T, err error) {
		if isZero(s) {
			return zero, nil
		}
		return parse(s)
	}
	return t
}

// orOff returns t for a value whose 0 may also be a word such as never or off.
func orOff[T int | time.Duration](t valueType[T]) valueType[T] { return orZero(t, input.Off) }

// orAuto returns t with the further value auto, which is 0.
func orAuto(t valueType[uint64]) valueType[uint64] {
	return valueType[uint64]{t.kind, func(s string) (uint64, error) {
		if input.Word(s) == "auto" {
			return 0, nil
		}
		n, err := t.parse(s)
		if err != nil {
			err = fmt.Errorf("%w; or auto", err)
		}
		return n, err
	}, func(n uint64) string {
		if n == 0 {
			return "auto"
		}
		return t.format(n)
	}}
}

// nameBytes is the greatest length of a node's or a cluster's name. It is short, because gossip
// sends both names often.
const nameBytes = 128

// name is the type of a name that needs no quoting in a URL or a shell.
var name = valueType[string]{"name", func(s string) (string, error) {
	bad := func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-')
	}
	if s == "" || len(s) > nameBytes || strings.ContainsFunc(s, bad) || s == "." || s == ".." {
		return "", fmt.Errorf("want 1 to %d letters, digits, dots, dashes or underscores", nameBytes)
	}
	return s, nil
}, same}

// host is the type of a name or an IP address.
var host = valueType[string]{"host", func(s string) (string, error) {
	ip := strings.Trim(s, "[]")
	if _, err := netip.ParseAddr(ip); err == nil {
		return ip, nil
	}
	if input.Off(s) || slices.Contains([]string{"true", "false", "yes", "no"}, input.Word(s)) {
		return "", errors.New("want names or addresses, or all: no client could use the node")
	}
	if _, err := name.parse(s); err != nil {
		return "", errors.New("want a host name or an IP address, without a scheme, a port or a wildcard")
	}
	return s, nil
}, same}

// homeName is the type of the setting home. It rejects a path, which copies would share.
var homeName = orZero(valueType[string]{"name", func(s string) (string, error) {
	if strings.ContainsAny(s, `/\ `) {
		return "", errors.New("want a name for this node's place, such as db-1.example.com; its directory is data-dir")
	}
	return s, nil
}, same}, func(s string) bool { return s == "" || input.Off(s) })

// origin is the type of a web origin. It parses to the form that browsers send.
var origin = valueType[string]{"origin", func(s string) (string, error) {
	s = strings.TrimSuffix(strings.ToLower(s), "/") // as a browser's address bar shows it
	u, err := url.Parse(s)
	if err != nil || u.Hostname() == "" || s != u.Scheme+"://"+u.Host || strings.Contains(s, "*") {
		return "", errors.New("want a scheme and a host without a path or a wildcard, such as https://app.example")
	}
	return strings.TrimSuffix(s, map[string]string{"http": ":80", "https": ":443"}[u.Scheme]), nil
}, same}

// oneOf is the type of a setting that accepts only the given words.
func oneOf(words ...string) valueType[string] {
	return valueType[string]{strings.Join(words, "|"), func(s string) (string, error) {
		if s = input.Word(s); slices.Contains(words, s) {
			return s, nil
		}
		return "", fmt.Errorf("want one of %s", strings.Join(words, ", "))
	}, same}
}

var level = valueType[slog.Level]{"debug|info|warn|error", func(s string) (slog.Level, error) {
	for _, l := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if strings.EqualFold(s, l.String()) || l == slog.LevelWarn && strings.EqualFold(s, "warning") {
			return l, nil
		}
	}
	return 0, errors.New("want one of debug, info, warn, error")
}, func(l slog.Level) string { return strings.ToLower(l.String()) }}

var boolean = valueType[bool]{"bool", input.Bool, strconv.FormatBool}

// onlyTrue is the type of a boolean that must be true, for the given reason.
func onlyTrue(reason string) valueType[bool] {
	return valueType[bool]{"bool", func(s string) (bool, error) {
		v, err := input.Bool(s)
		if err == nil && !v {
			err = errors.New("want true: " + reason)
		}
		return v, err
	}, strconv.FormatBool}
}

// integer is the type of a whole number from low to high, both included.
func integer[T int | uint32 | uint64](low, high T) valueType[T] {
	return valueType[T]{"number", func(s string) (T, error) {
		n, err := input.Uint(s)
		if err != nil || n < uint64(low) || n > uint64(high) {
			return 0, fmt.Errorf("want a whole number from %d to %d", low, high)
		}
		return T(n), nil
	}, func(n T) string { return fmt.Sprint(n) }}
}

// fraction is the type of a number strictly between 0 and 1.
var fraction = valueType[float64]{"fraction", func(s string) (float64, error) {
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || !(f > 0 && f < 1) { // it may be NaN
		return 0, errors.New("want a number between 0 and 1, for example 0.5")
	}
	return f, nil
}, func(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }}

// duration is the type of a duration from low to high.
func duration(low, high time.Duration) valueType[time.Duration] {
	return valueType[time.Duration]{"duration", func(s string) (time.Duration, error) {
		d, err := ParseDuration(s)
		if err != nil {
			return 0, err
		}
		if d < low || d > high {
			return 0, fmt.Errorf("want a duration from %s to %s", kv.FormatDuration(low), kv.FormatDuration(high))
		}
		return d, nil
	}, kv.FormatDuration}
}

// ParseDuration parses a duration with units ("1h30m", "7d") or a plain number of seconds
// ("90", "0.5"). A negative duration is an error.
func ParseDuration(s string) (time.Duration, error) { return input.Duration(s) }

// seconds returns t with a format that shows the number of seconds.
func seconds(t valueType[time.Duration]) valueType[time.Duration] {
	t.format = func(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
	return t
}

// size is the type of a number of bytes, from low to high.
func size[T int64 | uint64](low, high T) valueType[T] {
	return valueType[T]{"size", func(s string) (T, error) {
		n, err := ParseSize(s)
		if err != nil {
			return 0, err
		}
		if n < uint64(low) || n > uint64(high) {
			hint := ""
			if n < uint64(low) && n+n/10 >= uint64(low) && n%1000 == 0 { // 8M where 8MiB is the least
				hint = fmt.Sprintf(", not %d bytes: K, M and G are powers of 1000", n)
			}
			return 0, fmt.Errorf("want a size from %s to %s%s", shortSize(uint64(low)), shortSize(uint64(high)), hint)
		}
		return T(n), nil
	}, func(n T) string { return formatSize(uint64(n)) }}
}

// ParseSize parses a number of bytes: plain ("1048576"), or with a unit that is a power of 1024
// ("1.5GiB", "8Mi") or of 1000 ("64MB", "512M"). It ignores the case of the unit.
func ParseSize(s string) (uint64, error) {
	n, err := input.Size(s)
	return uint64(n), err
}

func shortSize(n uint64) string {
	unit := ""
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return strconv.FormatUint(n, 10) + unit
}

// formatSize returns the exact number of bytes, followed by a short form if there is one.
func formatSize(n uint64) string {
	plain := strconv.FormatUint(n, 10)
	if short := shortSize(n); short != plain {
		return plain + " (" + short + ")"
	}
	return plain
}

// address is the type of a host:port to listen on. The host may be empty and the port 0.
var address = valueType[string]{"host:port", func(s string) (string, error) {
	_, err := addressHost(s, 0)
	return s, err
}, same}

// optional returns t for a value that may also be empty.
func optional(t valueType[string]) valueType[string] {
	return orZero(t, func(s string) bool { return s == "" })
}

// ipNetwork is the type of an IP network or a single address. It parses IPv4-mapped addresses to IPv4.
var ipNetwork = valueType[netip.Prefix]{"network", func(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if ip, ipErr := netip.ParseAddr(strings.Trim(s, "[]")); ipErr == nil {
		p, err = ip.Prefix(ip.BitLen())
	}
	if err != nil {
		return p, errors.New("want an IP address or a network without a port, such as 10.0.0.5 or 10.0.0.0/8")
	}
	if p = p.Masked(); p.Addr().Is4In6() {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p, nil
}, netip.Prefix.String}

// loopback is the type of a host:port that only this machine can reach.
var loopback = valueType[string]{"host:port", func(s string) (string, error) {
	_, err := addressHost(s, 0)
	if err == nil && !IsLoopback(s) {
		err = errors.New("want a loopback address, for example 127.0.0.1:6060")
	}
	return s, err
}, same}

// peer is the type of another node's host:port. Both parts are required.
var peer = valueType[string]{"host:port", func(s string) (string, error) {
	host, err := addressHost(s, 1)
	if err == nil && isWildcard(host) {
		err = errWildcard
	}
	return s, err
}, same}

// nodeAddress is the type of any address of another node.
var nodeAddress = valueType[string]{"address", func(s string) (string, error) {
	a, err := network.ParseAddress(s)
	if err == nil && isWildcard(a.Host) {
		err = errWildcard
	}
	return s, err
}, same}

var errWildcard = errors.New("want an address that others can reach, not a wildcard")

// addressHost checks a host:port and returns its host.
func addressHost(s string, lowPort int) (string, error) {
	if strings.Contains(s, "://") {
		return "", errors.New("want host:port without a scheme, for example 10.0.0.1:8080")
	}
	if strings.HasPrefix(s, "*:") {
		return "", errors.New("want host:port; 0.0.0.0 stands for all addresses of this machine")
	}
	host, text, splitErr := net.SplitHostPort(s)
	port, err := strconv.Atoi(text)
	if splitErr != nil || err != nil || port < lowPort || port > math.MaxUint16 || strings.ContainsAny(host, " \t\r\n/?#@$\"'") {
		return "", errors.New("want host:port, for example 10.0.0.1:8080")
	}
	return host, nil
}

var tlsVersion = valueType[uint16]{"version", func(s string) (uint16, error) {
	versions := map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}
	if v, ok := versions[strings.TrimLeft(input.Word(s), "tlsv ")]; ok {
		return v, nil
	}
	return 0, errors.New("want 1.2 or 1.3")
}, func(v uint16) string { return strings.TrimPrefix(tls.VersionName(v), "TLS ") }}

// cipherSuite is the type of a cipher suite's name. The two suites with ChaCha20 also have an older name without the hash.
var cipherSuite = valueType[uint16]{"name", func(s string) (uint16, error) {
	var names []string
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		if strings.EqualFold(suite.Name, s) || strings.EqualFold(strings.Replace(suite.Name, "POLY1305_SHA256", "POLY1305", 1), s) {
			return suite.ID, nil
		}
		names = append(names, suite.Name)
	}
	return 0, fmt.Errorf("want names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, not %q%s", s, suggestion(s, names))
}, tls.CipherSuiteName}

// commonName is the type of a certificate's common name.
var commonName = valueType[string]{"name", func(s string) (string, error) { return s, nil }, same}

// secret is the type of one cluster secret in base64. Its format never shows the secret.
var secret = valueType[[]byte]{"base64", func(s string) ([]byte, error) {
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil || !isSecret(b) {
		return nil, errors.New("want at least 32 bytes in base64; make a secret with: sett secret new")
	}
	return b, nil
}, func([]byte) string { return "(redacted)" }}
