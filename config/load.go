package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Sources are the sources that Load reads besides the defaults. The zero value has none.
type Sources struct {
	// Flags is a parsed flag set to which AddFlags added the settings. It may be nil.
	Flags *pflag.FlagSet
	// Environ is the environment as os.Environ returns it. An empty variable counts as not set.
	Environ []string
	// FlagOrigins names, for flags that the program has set itself, what the user gave instead. Messages quote that.
	FlagOrigins map[string]string
}

// Loaded is a validated configuration together with the source of each value.
type Loaded struct {
	Config Config
	// Warnings are lines for the log. They name paths that are taken literally.
	Warnings []string

	sources   map[string]string // by name of setting
	origins   map[string]string // Sources.FlagOrigins
	file      string            // the path of the YAML file, or ""
	dirInFile string            // the source of the file's data-dir, or ""
}

// The sources of a setting that has its default value.
const (
	defaultSource = "default"
	memorySource  = "default, from the node's memory"
	filesSource   = "default, from the limit on open files"
)

// given is the value of one setting in one source. It is zero if the source does not name the setting.
type given struct {
	texts  []string
	source string
}

// Load reads and checks all sources. Flags override the environment, which overrides the YAML
// file of --config (or SETT_CONFIG), which overrides the SETT_DEFAULT_ variables and the defaults.
// Load reads no other file. Its error is one line that names the setting and its source.
func Load(src Sources) (*Loaded, error) {
	l, err := readSources(src)
	if err != nil {
		return nil, err
	}
	if err := l.deriveDefaults(); err != nil {
		return nil, err
	}
	l.origins = src.FlagOrigins
	l.Config.PlainBackups = l.Config.decryptsBackups() && l.sources["backup-key-file"] != defaultSource
	stranded := l.checkStranded(environment(src.Environ).get(defaultPrefix + "DATA_DIR"))
	return l, cmp.Or(l.check(), l.checkTLS(), l.checkStdin(), stranded)
}

// deriveDefaults sets the defaults that depend on other settings or on the machine.
func (l *Loaded) deriveDefaults() error {
	c := &l.Config
	c.fromLoad = true
	c.IDIsDefault = c.ID == ""
	if c.HistoryRetention < time.Hour && l.sources["undo-window"] == defaultSource { // as in kv.SettingsChange.Apply
		c.UndoWindow, l.sources["undo-window"] = c.HistoryRetention, "default, from history-retention"
	}
	l.listenEverywhere()
	return l.derive(network.MachineAddrs)
}

// DataDirAndKeyFile returns the data directory and the file of its encryption keys, as Load would. It does not check whether a
// node could run with the settings.
func DataDirAndKeyFile(src Sources) (dir, keyFile string, err error) {
	l, err := readSources(src)
	if err != nil {
		return "", "", err
	}
	return l.Config.DataDir, l.Config.Badger.EncryptionKeyFile, nil
}

// readSources gives each setting the value of its highest source.
func readSources(src Sources) (*Loaded, error) {
	settings, env := table(), environment(src.Environ)
	if err := env.check(settings); err != nil {
		return nil, err
	}
	file, err := configFile(src.Flags, env)
	if err != nil {
		return nil, err
	}
	yaml, err := fromFile(file, settings)
	if err != nil {
		return nil, err
	}

	l := &Loaded{sources: make(map[string]string, len(settings)), file: file, dirInFile: yaml["data-dir"].source}
	for i := range settings {
		s := &settings[i]
		l.sources[s.name] = defaultSource
		if err := s.reset(&l.Config); err != nil {
			return nil, fmt.Errorf("default of %s: %w", s.name, err)
		}
		for _, g := range []given{env.given(s.defaultEnv()), yaml[s.name], env.given(s.env()), fromFlags(src, s)} {
			if g.source == "" {
				continue
			}
			if err := l.apply(s, g, env); err != nil {
				return nil, badValue(s, g, err)
			}
			l.sources[s.name] = g.source
		}
	}
	return l, nil
}

func badValue(s *setting, g given, err error) error {
	if s.secret {
		return fmt.Errorf("bad value for %s (%s): %w", s.name, g.source, err)
	}
	text := strings.Join(g.texts, ",")
	if strings.Contains(text, ":") { // an address may have a password
		text = network.WithoutLogin(text)
	}
	return fmt.Errorf("bad value %q for %s (%s): %w", text, s.name, g.source, err)
}

// configFile returns the path of the YAML file, "" if there is none.
func configFile(fs *pflag.FlagSet, env environment) (string, error) {
	text, source := env.get(fileEnv), fileEnv
	if fs != nil && fs.Changed(fileFlag) {
		text, source = fs.Lookup(fileFlag).Value.String(), "--"+fileFlag
		if text == "" {
			return "", errors.New("bad value \"\" for --config: want the path of a YAML file")
		}
	}
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	file, err := env.path(text)
	if err != nil {
		return "", fmt.Errorf("bad value %q for %s: %w", text, source, err)
	}
	return file, nil
}

// checkStdin rejects two files that are both standard input. A certificate and its key may share a file.
func (l *Loaded) checkStdin() error {
	c, first := &l.Config, ""
	for _, f := range []struct{ name, path string }{
		{"--config", l.file}, {"cluster-secret-file", c.ClusterSecretFile}, {"badger.encryption_key_file", c.Badger.EncryptionKeyFile},
		{"tls-client-crl", c.TLS.CRL}, {"tls-client-ca", c.TLS.ClientCA}, {"tls-cert", c.TLS.Cert}, {"tls-key", c.TLS.Key},
	} {
		if f.path != input.Stdin {
			continue
		}
		if first != "" && first != "tls-cert" {
			return l.conflict(f.name, "and %s cannot both be standard input: give one of them a file", first)
		}
		first = f.name
	}
	return nil
}

// checkStranded rejects an empty data-dir of the configuration file while dir, the image's default, holds data. Older images
// override the file, so their nodes have the data in dir. Such a node must not start empty.
func (l *Loaded) checkStranded(dir string) error {
	holdsNode := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "raft"))
		return err == nil
	}
	if dir == "" || l.sources["data-dir"] != l.dirInFile || !holdsNode(dir) || holdsNode(l.Config.DataDir) {
		return nil
	}
	return l.conflict("data-dir", "is %s, which holds no node, but the default %s holds one: remove data-dir from the file to keep that node, "+
		"or move its data; to start without that data, set %sDATA_DIR", l.Config.DataDir, dir, envPrefix)
}

// check checks the settings that depend on each other. Each message names the setting to
// change and its source.
func (l *Loaded) check() error {
	c := &l.Config
	if err := cmp.Or(l.checkSecure(), l.checkOpenPorts(), l.checkHosts(), l.checkBackupKey()); err != nil {
		return err
	}
	_, dataInStore := files.Within(c.Badger.Path, c.DataDir)
	switch {
	case len(c.ClusterSecrets) > 0 && c.ClusterSecretFile != "":
		return l.conflict("cluster-secret-file", "cannot go with cluster-secret: keep one of them")
	case (c.TLS.Cert == "") != (c.TLS.Key == ""):
		return l.conflict("tls-cert", "and tls-key go together: set both, or neither")
	case c.EtcdCertLogin && c.TLS.ClientCA == "":
		return l.conflict("etcd-cert-login", "needs tls-client-ca")
	case c.TLS.ClientCA != "" && !c.ServesTLS():
		return l.conflict("tls-client-ca", "needs tls-cert and tls-key")
	case dataInStore:
		return l.conflict("badger.path", "must not be data-dir (%s) or contain it: choose a directory beside it", c.DataDir)
	case c.BootstrapExpect == 1 && c.Nonvoter:
		return l.conflict("nonvoter", "cannot go with bootstrap-expect 1: a cluster of one needs its one voter")
	case c.RemoveDeadAfter != 0 && c.RemoveDeadAfter <= c.ReplaceAfter:
		return l.conflict("remove-dead-after", "must be 0 or more than replace-after (%s)", kv.FormatDuration(c.ReplaceAfter))
	case c.Badger.NumLevelZeroTablesStall <= c.Badger.NumLevelZeroTables:
		return l.conflict("badger.num_level0_tables_stall", "must be more than badger.num_level0_tables (%d)", c.Badger.NumLevelZeroTables)
	case c.Badger.BlockCacheBytes != 0 && c.Badger.BlockCacheBytes < minCacheBytes:
		return l.conflict("badger.block_cache_size", "must be 0 or at least %s", shortSize(minCacheBytes))
	case c.Badger.IndexCacheBytes != 0 && c.Badger.IndexCacheBytes < minIndexCacheBytes:
		return l.conflict("badger.index_cache_size", "must be 0 or at least %s", shortSize(minIndexCacheBytes))
	case c.MaxValueBytes > c.MaxRequestBytes && l.sources["max-value-bytes"] != defaultSource:
		return l.conflict("max-value-bytes", "is more than a request can carry: raise max-request-bytes (%s) too",
			shortSize(c.MaxRequestBytes))
	}
	if asked := c.Badger.MemTableBytes; asked < minMemTableBytes {
		l.sources["badger.mem_table_size"] += fmt.Sprintf(", raised from %d", asked)
		c.Badger.MemTableBytes = minMemTableBytes
	}
	return nil
}

// checkOpenPorts rejects ports between nodes that other machines could use without a secret.
func (l *Loaded) checkOpenPorts() error {
	c := &l.Config
	for _, a := range []struct{ name, addr string }{{"raft-addr", c.RaftAddr}, {"gossip-addr", c.GossipAddr}} {
		if !IsLoopback(a.addr) && len(c.ClusterSecrets) == 0 && c.ClusterSecretFile == "" && !c.Insecure {
			return l.conflict(a.name, "is open to other machines, and without a cluster secret they could read "+
				"and change all data: make a secret with `sett secret new --file cluster.secret`, "+
				"copy the file to all nodes, and set cluster-secret-file to its path; "+
				"or set insecure to true if you trust everybody in this network")
		}
	}
	return nil
}

// checkTLS rejects settings of TLS that would not protect what they name.
func (l *Loaded) checkTLS() error {
	switch c := &l.Config; {
	case c.TLS.MaxVersion < c.TLS.MinVersion:
		return l.conflict("tls-max-version", "is lower than tls-min-version (%s): lower that too", l.sources["tls-min-version"])
	case c.ProbeTLS && !c.ServesTLS():
		return l.conflict("probe-tls", "needs tls-cert and tls-key")
	case c.TLS.ClientCA != "":
	case c.TLS.CRL != "":
		return l.conflict("tls-client-crl", "needs tls-client-ca")
	case len(c.TLSClientNames) > 0:
		return l.conflict("tls-client-names", "needs tls-client-ca")
	case len(c.TLSClientHosts) > 0:
		return l.conflict("tls-client-hosts", "needs tls-client-ca")
	}
	return nil
}

// minCacheBytes is the smallest size of a Badger cache. Badger panics if a cache is too small
// for its counters.
const minCacheBytes = 1 << 20

const minIndexCacheBytes = 16 << 20

func (l *Loaded) conflict(name, format string, args ...any) error {
	return fmt.Errorf("%s (%s) %s", name, l.sources[name], fmt.Sprintf(format, args...))
}

// Print writes a table of all settings with their values and sources, and says which have no effect. Secrets are
// redacted.
func (l *Loaded) Print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "SETTING\tVALUE\tSOURCE")
	for _, s := range table() {
		fmt.Fprintf(tw, "%s\t%s\t%s", s.name, cmp.Or(s.binding.show(&l.Config), "-"), l.sources[s.name])
		if s.idle.holds != nil && s.idle.holds(&l.Config) {
			fmt.Fprintf(tw, "\tno effect: %s", s.idle.reason)
		}
		fmt.Fprintln(tw)
	}
	return tw.Flush()
}
