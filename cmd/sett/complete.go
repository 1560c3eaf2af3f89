package main

import (
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/kv"
)

const (
	// A completion waits for this fraction of --timeout, by default one second, because the user has pressed the tab key.
	completionShare = 10
	// completionLimit bounds the keys that one completion lists.
	completionLimit = 200
)

// completer returns the names in a cluster that may follow typed.
type completer func(ctx context.Context, cl *client.Client, typed string) ([]string, error)

// addCompletions makes shells complete the keys and member ids in the arguments and flags of all client commands. The
// placeholder of the first argument in cmd.Use tells which of the two it is.
func (a *app) addCompletions() {
	for _, c := range a.connections {
		cmd := c.cmd
		flags := map[string]cobra.CompletionFunc{"context": a.completeContexts, "prefix": c.completion(listKeys)}
		flags["output"] = cobra.FixedCompletions([]string{outputTable, "wide", outputJSON, outputRaw}, cobra.ShellCompDirectiveNoFileComp)
		if strings.Contains(cmd.Use, "--from NODE") {
			flags["from"] = c.completion(listMembers)
		}
		for name, complete := range flags {
			if cmd.Flags().Lookup(name) != nil {
				_ = cmd.RegisterFlagCompletionFunc(name, complete) // it fails only if the command has its own
			}
		}
		_, rest, _ := strings.Cut(cmd.Use, " ")
		switch placeholder, _, _ := strings.Cut(rest, " "); strings.Trim(placeholder, "[]") {
		case "KEY", "PREFIX", "DIRECTORY":
			cmd.ValidArgsFunction = firstArgument(c.completion(listKeys))
		case "ID":
			if cmd.Name() != "unpin" {
				cmd.ValidArgsFunction = firstArgument(c.completion(listMembers))
			}
		}
	}
}

// firstArgument limits a completion to the first argument of its command.
func firstArgument(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, typed)
	}
}

// completion returns a completion that asks the cluster. After an error it offers nothing and prints nothing.
func (c *connection) completion(list completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		c.app.in = strings.NewReader("") // --token-file - must not wait for the terminal
		cl, err := c.dial()
		if err != nil {
			return offer(nil, typed)
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(cmd.Context(), c.limit/completionShare)
		defer cancel()
		names, err := list(ctx, cl, typed)
		if err != nil {
			return offer(nil, typed)
		}
		return offer(names, typed)
	}
}

// offer returns the names that begin with typed. It omits names that a shell's completion script could misread or execute.
func offer(names []string, typed string) ([]string, cobra.ShellCompDirective) {
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, typed) || !utf8.ValidString(name) || strings.HasPrefix(name, "_activeHelp_") ||
			strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune("$`\\\"'<>()|&;!", r) })
	})
	directive := cobra.ShellCompDirectiveNoFileComp
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "/") }) {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	return names, directive
}

// listKeys lists the keys that begin with typed, up to their next slash. The read is stale, so it needs no quorum.
func listKeys(ctx context.Context, cl *client.Client, typed string) (names []string, err error) {
	o := client.ListOptions{ReadOptions: kv.ReadOptions{Consistency: kv.Stale}, Limit: completionLimit, KeysOnly: true, Delimiter: "/"}
	for {
		page, err := cl.List(ctx, kv.PrefixRange(typed), o)
		if err != nil {
			return nil, err
		}
		for _, e := range entriesOf(page, o.Reverse) {
			names = append(names, nameOf(e))
		}
		if !page.More || o.Reverse {
			return names, nil
		}
		// A shell inserts the text that all names share. With the last name, that is true of the unlisted ones too.
		o.Reverse, o.Limit = true, 1
	}
}

func listMembers(ctx context.Context, cl *client.Client, _ string) (ids []string, err error) {
	info, err := cl.Cluster(ctx)
	for _, m := range info.Members {
		ids = append(ids, m.ID)
	}
	return ids, err
}

func (a *app) completeContexts(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	f, err := contexts.Read(contexts.Path(a.getenv))
	if err != nil {
		return offer(nil, typed)
	}
	return offer(f.Names(), typed)
}
