package node

import (
	"cmp"
	"log/slog"

	"github.com/settkv/sett/config"
)

// complete gives the zero values of a program's settings their defaults, and logs the warnings about the others.
func complete(cfg config.Config, opts Options) (config.Config, Options, error) {
	opts.Logger = cmp.Or(opts.Logger, slog.Default()) //nolint:forbidigo // it belongs to the embedding program
	loaded, err := config.Complete(cfg)
	if err != nil {
		return cfg, opts, err
	}
	if cfg.ID == "" {
		loaded.KeepID(StoredID(loaded.Config.DataDir))
	}
	if cfg.MaxConnections == 0 { // only its default needs a count of the data files
		FitDefaults(loaded)
	} else {
		loaded.FitMemory(nodeMemoryBytes())
	}
	for _, w := range loaded.Warnings {
		opts.Logger.Warn("setting", "warning", w)
	}
	return loaded.Config, opts, nil
}
