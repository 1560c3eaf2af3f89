package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/jsonfile"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// Config names a source, and says how to read it.
type Config struct {
	// Addresses are files, s3:// addresses or "-". A single one may be a directory or a backup target.
	Addresses []string
	// Stdin is called for each address "-". Open returns its error unchanged.
	Stdin func() (io.Reader, error)
	// LiveEtcd replaces Addresses, unless it is nil.
	LiveEtcd *etcd.Config
	// CheckEtcdFile, unless it is nil, may refuse a file of etcd before it is read.
	CheckEtcdFile func(ctx context.Context, path string) error
	// Format is Unknown to recognize the format.
	Format format.Kind

	// Options are those of the transfer. Client reaches its destination, and is nil if that is offline.
	Options restore.Options
	Client  *client.Client
	Report  restore.Reporter
	// Limits are those of an offline destination. Without them, all is accepted that any cluster can hold.
	Limits kv.ClusterSettings

	Secret *backup.Secret // may be nil
	Moment Moment
	JSON   jsonfile.Options
	Badger BadgerConfig
}

// BadgerConfig says how to read the data of Badger. KeyFile and ValueDir belong to a directory.
type BadgerConfig struct {
	// SkipUnfit leaves out the keys that can't be kept. KeepEmpty takes values that look lost for empty ones.
	SkipUnfit, KeepEmpty bool
	KeyFile, ValueDir    string
}

// Open returns the source, and a function that releases it. It may wait for standard input, whatever ctx says.
func Open(ctx context.Context, c Config) (_ restore.Source, release func(), _ error) {
	o := &opener{Config: c}
	src, err := o.open(ctx)
	if err != nil {
		o.closeFiles()
		return nil, nil, err
	}
	return src, func() {
		src.Close()
		o.closeFiles()
	}, nil
}

type opener struct {
	Config
	held   []io.Closer // pipes, and their temporary copies
	newest restore.Newest
}

func (o *opener) open(ctx context.Context) (restore.Source, error) {
	dir := o.directory()
	if dir == "" && o.Badger.KeyFile+o.Badger.ValueDir != "" {
		return nil, restore.Usage("--badger-key-file and --badger-value-dir need the directory of a database, " +
			"and the input is none; Badger does not encrypt its backups")
	}
	if chain, err := o.findMoment(ctx); chain != nil || err != nil {
		return chain, err
	}
	if o.LiveEtcd != nil || o.Format == format.Etcd {
		return o.openEtcd(ctx, cmp.Or(o.Addresses...))
	}
	if dir != "" {
		return o.openDirectory(ctx, dir)
	}
	return o.openFiles(ctx)
}

func (o *opener) openFiles(ctx context.Context) (restore.Source, error) {
	files, err := o.findFiles(ctx)
	if err != nil && len(o.Addresses) > 1 && o.imports() {
		return nil, restore.Usage(err.Error())
	} else if err != nil {
		return nil, err
	}
	switch kind, err := o.recognize(ctx, files); {
	case err != nil:
		return nil, err
	case kind == format.Sett:
		return o.openChain(ctx, files)
	case kind == format.Badger:
		return o.openBadger(ctx, func(src *badgerSource) error { return addFiles(ctx, src, files) })
	case len(files) > 1:
		return nil, o.wrongAddress("only backups of Badger, or of Sett, can be read together; name each other FILE alone")
	case kind == format.Etcd && files[0].Path == "":
		return nil, fmt.Errorf("%s is a snapshot of etcd, which can only be read from a file on this machine; "+
			"save it, and name that file", files[0].Name)
	case kind == format.Etcd:
		return o.openEtcd(ctx, files[0].Path)
	}
	return o.openJSON(ctx, files)
}

// recognize returns the format of the first file that has one: an incremental backup of Badger may be empty. Without
// one it returns the command's usual format, whose reader then says what is wrong.
func (o *opener) recognize(ctx context.Context, files []restore.File) (format.Kind, error) {
	if o.Format == format.Badger || o.Format == format.Sett {
		return o.Format, nil
	}
	for i := range files {
		switch kind, err := o.detect(ctx, &files[i]); {
		case err != nil:
			return kind, restore.Unreadable(files[i].Name, err)
		case o.Format == format.JSON && kind.Binary() && len(files) == 1:
			return kind, fmt.Errorf("the input is a backup of %s; leave out --format %s", kind, o.JSON.Format)
		case kind != format.Unknown:
			return cmp.Or(o.Format, kind), nil
		}
	}
	if o.imports() {
		return format.JSON, nil
	}
	return format.Sett, nil
}

func (o *opener) imports() bool { return o.Options.Mode == restore.Merge && !o.Options.Offline }

// wrongAddress returns a usage error for sett import, whose exit code for it is 2.
func (o *opener) wrongAddress(text string) error {
	if o.imports() {
		return restore.Usage(text)
	}
	return errors.New(text)
}

func (o *opener) openChain(ctx context.Context, files []restore.File) (restore.Source, error) {
	c := &Chain{files: files, secret: o.Secret, Increments: o.Options.Mode == restore.Merge}
	c.about = restore.Description{Format: format.Sett, Unread: true, Newest: o.newest}
	if o.Options.Setup == restore.SetupIfSafe {
		if err := readBeginning(ctx, c, &files[0]); err != nil {
			return nil, fmt.Errorf("nothing was restored, because the backup cannot be read: %w", err)
		}
	}
	if o.Options.For(c.Describe()).Rereads() {
		if err := o.copyPipes(ctx, files); err != nil {
			return nil, err
		}
	}
	if o.Format == format.Unknown {
		c.Doubt(ChangesBeside(ctx, o.Addresses[len(o.Addresses)-1], o.Secret))
	}
	c.Report = o.Report
	return c, nil
}

func (o *opener) openEtcd(ctx context.Context, path string) (restore.Source, error) {
	limits, _, err := o.limits(ctx)
	if err == nil && o.LiveEtcd == nil && o.CheckEtcdFile != nil {
		err = o.CheckEtcdFile(ctx, path)
	}
	if err != nil {
		return nil, err
	}
	return etcd.OpenSource(ctx, func(ctx context.Context) (src *etcd.Source, err error) {
		if o.LiveEtcd != nil {
			src, err = etcd.Dial(ctx, *o.LiveEtcd, limits)
		} else {
			src, err = etcd.Open(ctx, path, limits)
		}
		if err == nil {
			src.Keys = o.Options.Keys()
		}
		return src, err
	}, o.Report)
}

// openBadger returns the checked data that add has added.
func (o *opener) openBadger(ctx context.Context, add func(*badgerSource) error) (restore.Source, error) {
	limits, now, err := o.limits(ctx)
	if err != nil {
		return nil, err
	}
	src := &badgerSource{
		o: o.Config, keys: o.Options.Keys(), replace: !o.imports(),
		limits: limits, skew: time.Until(now), firstGone: math.MaxUint64,
	}
	err = add(src)
	if err == nil {
		err = src.Check(ctx)
	}
	if err != nil {
		src.Close()
		return nil, fmt.Errorf("%w; nothing was loaded", err)
	}
	return src, nil
}

func addFiles(ctx context.Context, src *badgerSource, files []restore.File) error {
	for _, f := range files {
		if err := src.Add(ctx, f); err != nil {
			return restore.Unreadable(f.Name, err)
		}
	}
	return nil
}

// limits returns the limits and the time of the destination.
func (o *opener) limits(ctx context.Context) (kv.ClusterSettings, time.Time, error) {
	if o.Client == nil {
		return cmp.Or(o.Limits, kv.ClusterSettings{
			MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound, MaxRequestBytes: kv.MaxRequestBytesBound,
		}), time.Now(), nil
	}
	info, err := o.Client.Cluster(ctx)
	if err != nil {
		return info.Settings, time.Time{}, err
	}
	now, err := o.Client.Now(ctx)
	if err != nil { // a proxy may withhold that route
		now = time.Now()
	}
	return info.Settings, now, nil
}
