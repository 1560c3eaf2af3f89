package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/internal/files"
)

// storeFlag adds --store to a command that makes an administrator's token.
func storeFlag(cmd *cobra.Command, c *connection) *bool {
	store := cmd.Flags().Bool("store", false, "store the token in the context in use (default ask on a terminal)")
	prepare(cmd, func([]string) error {
		if *store && c.context == "" {
			return usagef("--store needs a context, and none is in use; see sett context set --help")
		}
		return nil
	})
	return store
}

// offerToStore stores an administrator's token in the context in use, if the user wants that. A script must give
// --store: a stored token can rank above SETT_TOKEN, so its later commands would run as the administrator.
// printed is the result of printToken.
func (c *connection) offerToStore(token string, store bool, printed error) error {
	if printed != nil && !errors.Is(printed, errUnprinted) {
		return printed
	}
	if c.context != "" && !c.cmd.Flags().Changed("store") {
		store = c.app.accepts("Store the token in the context " + c.context + "?")
		if !store {
			c.app.tell("the token is not stored; sett context set %s --token-file - reads and stores it", c.context)
		}
	}
	if !store {
		return printed
	}
	return cmp.Or(printed, c.storeToken(token))
}

// storeToken replaces the token of the context in use.
func (c *connection) storeToken(token string) error {
	err := contexts.Update(contexts.Path(c.app.getenv), func(f *contexts.File) error {
		p, ok := f.Contexts[c.context]
		if !ok {
			return errors.New("it was deleted")
		}
		if c.app.keepsFile(p.TokenFile) {
			return files.Replace(p.TokenFile, []byte(token+"\n"))
		}
		p.Token, p.TokenFile = token, ""
		f.Contexts[c.context] = p
		return nil
	})
	if err != nil {
		return fmt.Errorf("the token is valid, but not stored in the context %s: %w", c.context, err)
	}
	c.app.tell("stored the token in the context %s", c.context)
	return nil
}

// keepsFile reports whether a file lies beside the contexts, like those of sett init. Any other belongs to the user.
func (a *app) keepsFile(path string) bool {
	_, inside := files.Within(filepath.Dir(contexts.Path(a.getenv)), path)
	return inside
}

// contextHolds reports whether c uses the token of its context, and that is the named one.
func (c *connection) contextHolds(ctx context.Context, cl *client.Client, name string) bool {
	f, err := contexts.Read(contexts.Path(c.app.getenv))
	if err != nil || c.token == "" {
		return false
	}
	if p := f.Contexts[c.context]; p.Token != c.profile.Token || p.TokenFile != c.profile.TokenFile {
		return false
	}
	id, err := cl.WhoAmI(ctx)
	return err == nil && id.Name == name
}

// followRotation gives the context in use the successor of its token, unless that is in a file of the user.
func (c *connection) followRotation(token string) error {
	if file := c.profile.TokenFile; file != "" && !c.app.keepsFile(file) {
		c.app.tell("%s has the revoked token; write the new one into it", file)
		return nil
	}
	return c.storeToken(token)
}
