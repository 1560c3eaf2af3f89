package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/supervise"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

// version is set by the linker: -ldflags "-X main.version=v1.2.3".
var version string

func main() {
	if err := supervise.RunHelper(); err != nil {
		fmt.Fprintln(os.Stderr, "sett:", cannotStart(err))
		os.Exit(exitCannotStart)
	}
	a := &app{in: os.Stdin, out: os.Stdout, err: os.Stderr, environ: os.Environ()}
	os.Exit(a.run(context.Background(), commandLine(os.Args)))
}

// app holds the standard streams and the environment of a command.
type app struct {
	in       io.Reader
	out, err io.Writer
	environ  []string
	// parsed is true after the command line was parsed. Earlier errors are usage errors.
	parsed bool
	// connections has the client flags of each command.
	connections []*connection
	// credential is the content of standard input, if a flag for a token or a certificate has read it.
	credential []byte
}

// run executes one command line and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	a.out, a.err = screenOf(a.out), screenOf(a.err)
	root := a.root()
	line := cli.NegativeLast(root, args)
	if err := cmp.Or(cli.CheckCommand(root, args), cli.CheckRepeats(root, line)); err != nil {
		return a.fail(asUsage(err))
	}
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		a.addCompletions()
	}
	root.SetArgs(line)
	cmd, err := root.ExecuteContextC(ctx)
	switch {
	case err == nil:
		return exitDone
	case errors.Is(err, errReported):
		return exitCode(err)
	case !a.parsed:
		return a.fail(asUsage(cli.Explain(cmd, err)))
	}
	return a.fail(err)
}

// fail prints an error in one line, and returns the exit code.
func (a *app) fail(err error) int {
	line := cli.Line(err)
	for _, c := range a.connections {
		if c.token != "" { // the advice to give a token would mislead
			const causes = " is mistyped, expired, revoked or from another cluster"
			line = cli.Reword(line, kv.HintToken, "the token of "+c.tokenFrom+causes)
		}
	}
	if !a.parsed { // the error may quote an endpoint that stands in the wrong place
		line = network.WithoutLogins(line)
	}
	fmt.Fprintln(a.err, "sett: "+line)
	return exitCode(err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "sett",
		Short: "A replicated key-value store: server, client and administration in one binary",
		Long: `Sett is a replicated key-value store. This one binary is its server, its client
and its administration tool.

  sett dev            a whole cluster on this machine, to try things out
  sett put greeting hello
  sett get greeting

Client commands find the cluster by --endpoints or SETT_ENDPOINTS, or by a
context (see sett context set --help).

Exit codes: 0 done, 1 other error, 2 wrong usage, 3 not found, 4 precondition
failed, 5 cluster unavailable, 6 outcome unknown.`,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRun: func(*cobra.Command, []string) {
			a.parsed = true
		},
	}
	root.SetHelpFunc(a.printHelp)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	group("Run", a.serveCommand(), a.withOnce(a.initCommand()), a.devCommand(), a.etcdCommand(),
		a.precheckCommand(), a.handbackCommand())
	group("Keys", a.putCommand(), a.getCommand(), a.editCommand(), a.delCommand(), a.incrCommand(), a.appendCommand(),
		a.touchCommand(), a.lsCommand(), a.txnCommand(), a.watchCommand())
	group("Files", a.syncCommand())
	group("Coordination", a.leaseCommand(), a.lockCommand(), a.electCommand(), a.queueCommand())
	group("History and space", a.changesCommand(), a.undoCommand(), a.historyCommand(), a.compactCommand(), a.pinCommand(), a.pinsCommand(), a.unpinCommand(), a.usageCommand(), a.quotaCommand())
	group("Backup and recovery", a.exportCommand(), a.importCommand(), a.snapshotCommand(), a.backupCommand(),
		a.restoreCommand(), a.standbyCommand(), a.nodeCommand())
	group("Cluster", a.membersCommand(), a.statusCommand(), a.healthCommand(), a.topCommand(), a.benchCommand(),
		a.joinCommand(), a.leaveCommand(), a.removeCommand(), a.scaleCommand(), a.promoteCommand(), a.demoteCommand(), a.transferLeaderCommand(), a.settingsCommand(), a.contextCommand())
	group("Security", a.secretCommand(), a.certCommand(), a.authCommand(), a.whoamiCommand(), a.tokenCommand(), a.policyCommand(), a.auditCommand())
	root.AddCommand(a.versionCommand(), a.manCommand(), chownCommand("/backups"))
	refuseNodeCommands(root, runtime.GOOS)
	root.Version = buildVersion()
	root.InitDefaultCompletionCmd()
	a.addHelpCommand(root)
	for _, c := range root.Commands() {
		if c.HasSubCommands() {
			// By default cobra prints the help if the subcommand is missing, and exits with 0.
			c.RunE = func(c *cobra.Command, _ []string) error { return asUsage(cli.MissingSubcommand(c)) }
		}
	}
	cli.WrapFlags(root)
	return root
}

// refuseNodeCommands makes the commands that use a data directory fail if the operating system goos can't run a node. Their
// help stays available.
func refuseNodeCommands(root *cobra.Command, goos string) {
	if goos != "windows" {
		return
	}
	refuse := func(cmd *cobra.Command, _ []string) error {
		return fmt.Errorf("%s does not run on Windows: run nodes on Linux or macOS, in WSL or in a container; the client commands work here", cmd.CommandPath())
	}
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "serve", "dev", "etcd", "handback":
			cmd.RunE = refuse
		case "node":
			for _, sub := range cmd.Commands() {
				sub.RunE = refuse
			}
		}
	}
}
