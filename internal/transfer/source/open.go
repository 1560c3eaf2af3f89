// Package source opens the data that a user names, in any format.
//
// Invariant: all files exist before the first one is read, so a misspelled name does not end a long restore.
package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/badger"
	"github.com/settkv/sett/internal/transfer/etcd"
	"github.com/settkv/sett/internal/transfer/etcd/etcdimport"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/internal/transfer/json"
	"github.com/settkv/sett/internal/transfer/json/dump"
	"github.com/settkv/sett/internal/transfer/sett"
	"github.com/settkv/sett/kv"
)

// Config names a source, and says how to read it.
type Config struct {
	// Addresses are files, s3:// addresses or "-". A single one may be a directory or a backup target.
	Addresses []string
	// Stdin is called for each address "-". Open returns its error unchanged.
	Stdin func() (io.Reader, error)
	// LiveEtcd replaces Addresses, unless it is nil.
	LiveEtcd *etcdimport.Config
	// CheckEtcdFile, unless it is nil, may refuse a file of etcd before it is read.
	CheckEtcdFile func(ctx context.Context, path string) error
	// Format is Unknown to recognize the format.
	Format format.Kind

	// Options are those of the transfer. Client reaches its destination, and is nil if that is offline.
	Options transfer.Options
	Client  *client.Client
	Report  transfer.Reporter
	// Limits are those of an offline destination. Without them, all is accepted that any cluster can hold.
	Limits kv.ClusterSettings

	Secret *backup.Secret // may be nil
	Moment sett.Moment
	JSON   dump.Options
	Badger BadgerConfig
}

// BadgerConfig says how to read the data of Badger. KeyFile and ValueDir belong to a directory.
type BadgerConfig struct {
	SkipUnfit, KeepEmpty bool
	KeyFile, ValueDir    string
}

// Open returns the source, and a function that releases it. It may wait for standard input, whatever ctx says.
func Open(ctx context.Context, c Config) (_ transfer.Source, release func(), _ error) {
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
	held []io.Closer // pipes, and their temporary copies
}

func (o *opener) open(ctx context.Context) (transfer.Source, error) {
	dir := o.directory()
	if dir == "" && o.Badger.KeyFile+o.Badger.ValueDir != "" {
		return nil, transfer.Usage("--badger-key-file and --badger-value-dir need the directory of a database, " +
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

func (o *opener) openFiles(ctx context.Context) (transfer.Source, error) {
	files, err := o.findFiles(ctx)
	if err != nil && len(o.Addresses) > 1 && o.imports() {
		return nil, transfer.Usage(err.Error())
	} else if err != nil {
		return nil, err
	}
	switch kind, err := o.recognize(ctx, files); {
	case err != nil:
		return nil, err
	case kind == format.Sett:
		return o.openChain(ctx, files)
	case kind == format.Badger:
		return o.openBadger(ctx, func(src *badger.Source) error { return addFiles(ctx, src, files) })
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
func (o *opener) recognize(ctx context.Context, files []transfer.File) (format.Kind, error) {
	if o.Format == format.Badger || o.Format == format.Sett {
		return o.Format, nil
	}
	for i := range files {
		switch kind, err := o.detect(ctx, &files[i]); {
		case err != nil:
			return kind, transfer.Unreadable(files[i].Name, err)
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

func (o *opener) imports() bool { return o.Options.Mode == transfer.Merge && !o.Options.Offline }

// wrongAddress returns a usage error for sett import, whose exit code for it is 2.
func (o *opener) wrongAddress(text string) error {
	if o.imports() {
		return transfer.Usage(text)
	}
	return errors.New(text)
}

func (o *opener) openChain(ctx context.Context, files []transfer.File) (transfer.Source, error) {
	if o.Options.Rereads() {
		if err := o.copyPipes(ctx, files); err != nil {
			return nil, err
		}
	}
	if o.Format == format.Unknown {
		o.warn(sett.ChangesBeside(ctx, o.Addresses[len(o.Addresses)-1], o.Secret))
	}
	c := sett.NewChain(files, o.Secret)
	c.Report, c.Increments = o.Report, o.Options.Mode == transfer.Merge
	return c, nil
}

func (o *opener) openJSON(ctx context.Context, files []transfer.File) (_ transfer.Source, err error) {
	options := json.Options{Options: o.JSON, Transfer: o.Options, Report: o.Report}
	if !o.Options.Bulk() || o.Options.Confirm {
		options.Limits, options.Now, err = o.limits(ctx)
	}
	if err == nil && o.Options.Bulk() && o.Options.Confirm {
		err = o.copyPipes(ctx, files)
	}
	if err != nil {
		return nil, err
	}
	return json.Open(ctx, files[0], options)
}

func (o *opener) openEtcd(ctx context.Context, path string) (transfer.Source, error) {
	limits, _, err := o.limits(ctx)
	if err == nil && o.LiveEtcd == nil && o.CheckEtcdFile != nil {
		err = o.CheckEtcdFile(ctx, path)
	}
	if err != nil {
		return nil, err
	}
	return etcd.Open(ctx, func(ctx context.Context) (src *etcdimport.Source, err error) {
		if o.LiveEtcd != nil {
			src, err = etcdimport.Dial(ctx, *o.LiveEtcd, limits)
		} else {
			src, err = etcdimport.Open(ctx, path, limits)
		}
		if err == nil {
			src.Keys = o.Options.Keys()
		}
		return src, err
	}, o.Report)
}

// openBadger returns the checked data that add has added.
func (o *opener) openBadger(ctx context.Context, add func(*badger.Source) error) (transfer.Source, error) {
	limits, now, err := o.limits(ctx)
	if err != nil {
		return nil, err
	}
	src := badger.New(o.Client, limits, now, badger.Options{
		Keys: o.Options.Keys(), Replace: !o.imports(), Partial: o.JSON.Partial, Reporter: o.Report,
		SkipUnfit: o.Badger.SkipUnfit, KeepEmpty: o.Badger.KeepEmpty,
	})
	err = add(src)
	if err == nil {
		err = src.Check(ctx, o.Client)
	}
	if err != nil {
		src.Close()
		return nil, fmt.Errorf("%w; nothing was loaded", err)
	}
	return src, nil
}

func addFiles(ctx context.Context, src *badger.Source, files []transfer.File) error {
	for _, f := range files {
		if err := src.Add(ctx, f); err != nil {
			return transfer.Unreadable(f.Name, err)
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
	if err != nil { // an older node does not tell its time
		now = time.Now()
	}
	return info.Settings, now, nil
}

func (o *opener) warn(text string) {
	if text != "" {
		o.Report.Warn(text)
	}
}
