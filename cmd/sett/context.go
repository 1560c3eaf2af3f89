package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

func (a *app) contextCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "context", Short: "Store the endpoints, CA certificates and token of a cluster under a name"}
	cmd.AddCommand(a.contextSetCommand(), a.contextListCommand(), &cobra.Command{
		Use:   "use NAME",
		Short: "Make a context the current one",
		Long: `Make a context the current one. Client commands use it unless --context or --endpoints
names another cluster. It fails while SETT_CONTEXT or SETT_ENDPOINTS names another one.

  sett context use prod`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: firstArgument(a.completeContexts),
		RunE: func(_ *cobra.Command, args []string) error { return a.useContext(args[0]) },
	}, &cobra.Command{
		Use:   "unset",
		Short: "Stop using the current context",
		Long: `Stop using the current context, and keep it in the list.

  sett context unset`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return a.changeContexts("no context is current", func(f *contexts.File) error { f.Current = ""; return nil })
		},
	}, &cobra.Command{
		Use:   "current",
		Short: "Print the name of the context in use (exit code 3 if there is none)",
		Long: `Print the name of the context that client commands use in this environment.

  sett context current`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return a.printCurrentContext() },
	}, &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"del", "rm", "remove"},
		Short:   "Delete a context",
		Long: `Delete a context from this machine. That also deletes the token file that sett init has
made for it. The token stays valid in the cluster.

  sett context delete staging`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: firstArgument(a.completeContexts),
		RunE: func(_ *cobra.Command, args []string) error {
			return a.changeContexts("deleted the context "+args[0], func(f *contexts.File) error {
				return f.Delete(contexts.Path(a.getenv), args[0])
			})
		},
	})
	return cmd
}

// changeContexts changes the file of contexts, and then prints a sentence.
func (a *app) changeContexts(done string, change func(*contexts.File) error) error {
	if err := contexts.Update(contexts.Path(a.getenv), change); err != nil {
		return err
	}
	return a.printf("%s\n", done)
}

func (a *app) useContext(name string) error {
	return a.changeContexts("the current context is "+name, func(f *contexts.File) error {
		return f.Use(contexts.Path(a.getenv), name, a.contextRequest())
	})
}

func (a *app) printCurrentContext() error {
	name, _, err := a.chooseContext()
	if err != nil {
		return err
	}
	if name == "" {
		return kv.Errorf(kv.CodeNotFound, "no context is in use: none is current (see sett context use), or SETT_ENDPOINTS overrides it")
	}
	return a.printf("%s\n", name)
}

func (a *app) contextSetCommand() *cobra.Command {
	var flags contexts.Profile
	cmd := &cobra.Command{
		Use:     "set NAME [--endpoints URLS] [--cacert FILE] [--token-file FILE]",
		Aliases: []string{"add", "create"},
		Short:   "Create a context, or change the given parts of one",
		Long: `Create a context, or change the given parts of one. An empty --token, --cacert, --cert or
--key removes that part. A context stores the path of a file, and the content of standard
input or a pipe.

Contexts are in sett/contexts.json under $XDG_CONFIG_HOME or ~/.config, on Windows under
%APPDATA%. Only you can read that file. A context's token goes only to its endpoints, and to
other nodes of the same cluster that its --cacert verifies.

  sett context set prod --use --endpoints https://n1:8080,https://n2:8080 \
    --cacert ca.pem --token-file -
  sett status`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: firstArgument(a.completeContexts),
	}
	addProfileFlags(cmd, &flags, func(string) string { return "" })
	use := cmd.Flags().Bool("use", false, "make it the current context (default ask on a terminal, for the first one)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		if !regexp.MustCompile(`^\pL[\pL\pN_.@-]{0,127}$|^\pN[\pL\pN_.@-]{0,127}$`).MatchString(name) {
			return usagef("bad name %q for a context: want up to 128 letters, digits, dots, dashes or underscores, beginning with a letter or a digit", name)
		}
		if err := flags.MakeStorable(a.readCredential); err != nil {
			return asUsage(err)
		}
		first := false
		err := a.changeContexts("stored the context "+name, func(f *contexts.File) (err error) {
			first = len(f.Contexts) == 0
			if f.Contexts[name], err = withFlags(cmd, f.Contexts[name], flags); err != nil {
				return err
			}
			if err := f.Contexts[name].Check(a.readCredential); err != nil || !*use {
				return asUsage(err)
			}
			return f.Use(contexts.Path(a.getenv), name, a.contextRequest())
		})
		// A script must give --use. Its next command may be meant for the node on this machine.
		if err == nil && first && !cmd.Flags().Changed("use") {
			*use = a.accepts("Make it the current context?")
			if !*use {
				a.tell("no context is current; select this one with sett context use %s", name)
			}
		}
		if err != nil || !*use {
			return err
		}
		return a.useContext(name)
	}
	return cmd
}

// contextOutput is a context in JSON, without its secrets.
type contextOutput struct {
	Name      string   `json:"name"`
	Current   bool     `json:"current"`
	Endpoints []string `json:"endpoints"`
	CACert    string   `json:"cacert,omitzero"`
	Cert      string   `json:"cert,omitzero"`
	HasToken  bool     `json:"has_token"`
}

func (a *app) contextListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the contexts, without their tokens",
		Long: `List the contexts. The list shows whether a context has a token, but not the token.

  sett context list`,
		Args: cobra.NoArgs,
	}
	out := a.outputFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		f, err := contexts.Read(contexts.Path(a.getenv))
		if err != nil {
			return err
		}
		list, rows := []contextOutput{}, [][]string{{"NAME", "CURRENT", "ENDPOINTS", "TOKEN", "CACERT", "CERT"}}
		for _, name := range f.Names() {
			t := f.Contexts[name]
			cacert, cert := contexts.PEMName(t.CACert), contexts.PEMName(t.Cert)
			var shown []string
			for _, endpoint := range t.Endpoints {
				shown = append(shown, network.WithoutLogin(endpoint))
			}
			c := contextOutput{name, name == f.Current, shown, cacert, cert, t.Token+t.TokenFile != ""}
			list = append(list, c)
			rows = append(rows, []string{
				name, yesNo(c.Current), strings.Join(shown, ","), yesNo(c.HasToken), c.CACert, c.Cert,
			})
		}
		return out.printTable(list, rows)
	}
	return cmd
}

// chooseContext calls contexts.Choose for a command without client flags.
func (a *app) chooseContext() (string, contexts.Profile, error) {
	return contexts.Choose(contexts.Path(a.getenv), a.contextRequest())
}

func (a *app) contextRequest() contexts.Request {
	env := a.environProfile()
	return contexts.Request{EnvironName: a.getenv("SETT_CONTEXT"), Environ: env, OwnCA: env.CACert != ""}
}
