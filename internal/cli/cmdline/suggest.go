package cmdline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/cli/advice"
)

const rollingRestore = "snapshot rolling-restore"

// ForeignCommands maps the commands of etcdctl, consul, vault and redis-cli to those of Sett that do the same.
var ForeignCommands = map[string]string{
	"member": "members", "nodes": "members",
	"endpoint": "status", "endpoint health": "health", "info": "status", "cluster": "status", "alarm": "status", "ping": "health",
	"operator": "members", "operator raft remove-peer": "remove", "operator raft transfer-leader": "transfer-leader",
	"move-leader": "transfer-leader", "force-leave": "remove", "agent": "serve", "server": "serve", "start": "serve", "run": "serve",
	"compaction": "compact", "defrag": "compact", "snapshot status": "snapshot inspect", "dump": "export", "load": "import",
	"expire": "touch", "user": "token", "role": "policy", "acl": "token", "acl policy": "policy", "acl bootstrap": "auth enable",
	"auth whoami": "whoami", "token ls": "token list", "settings put": "settings set",
	"auth status": "whoami", "token lookup": "whoami", "token add": "token create", "token delete": "token revoke",
	"policy create": "policy put", "policy write": "policy put", "policy read": "policy get",
	"login": "context set", "config": "context", "keygen": "secret new", "tls": "cert", "kv": "get",
	"read": "get", "cat": "get", "write": "put", "keys": "ls", "scan": "ls", "range": "ls", "decr": "incr", "versions": "history",
	"operator raft join": "join", "token new": "token create", "bootstrap": "init",
	"token renew": "token rotate", "token extend": "token rotate", "renew": "token rotate",
	"secret create": "secret new", "secret generate": "secret new", "secret keygen": "secret backup-key",
	"certificate": "cert", "context switch": "context use", "context show": "context list", "leader": "members",
	"revert": "undo", "rollback": "undo", "undelete": "undo",
	"rolling restore": rollingRestore, "restore-rolling": rollingRestore, "snapshot restore-rolling": rollingRestore,
	"backups":          "snapshot list",
	"rolling-snapshot": "snapshot rolling", "rolling-backup": "snapshot rolling",
}

// memberNouns are the words that people put before a verb of memberVerbs, as in sett node list.
var memberNouns = strings.Fields("node nodes member members cluster peer peers server servers")

// memberVerbs maps those verbs to the commands of Sett.
var memberVerbs = map[string]string{
	"list": "members", "ls": "members", "members": "members", "status": "status", "info": "status", "health": "health",
	"add": "join", "join": "join", "remove": "remove", "rm": "remove", "delete": "remove", "del": "remove",
	"decommission": "remove", "leave": "leave", "promote": "promote", "demote": "demote", "drain": "transfer-leader",
	"start": "serve", "run": "serve", "init": "init", "bootstrap": "init",
}

// memberCommand returns the command line that words such as "node list" mean, or "".
func memberCommand(root *cobra.Command, words []string) string {
	if len(words) < 2 || !slices.Contains(memberNouns, strings.ToLower(words[0])) {
		return ""
	}
	if ours, ok := memberVerbs[strings.ToLower(words[1])]; ok {
		return root.Name() + " " + ours
	}
	return ""
}

// foreignFlags maps the flags of those tools to the flags of Sett that may do the same, the best first.
var foreignFlags = map[string][]string{
	"rev": {"revision", "from"}, "write-out": {"output"}, "w": {"output"}, "format": {"output"}, "json": {"output"},
	"http-addr": {"endpoints"}, "address": {"endpoints"}, "addr": {"endpoints"}, "host": {"endpoints"}, "url": {"endpoints"},
	"recurse": {"prefix"}, "recursive": {"prefix"}, "separator": {"delimiter"}, "count-only": {"count"}, "order": {"reverse"},
	"ca-file": {"cacert"}, "ca": {"cacert"}, "client-cert": {"cert"}, "client-key": {"key"}, "user": {"token"}, "password": {"token"},
	"lease": {"ttl"}, "cas": {"if-match"}, "modify-index": {"if-match"}, "prev-kv": {"previous", "output"}, "stale": {"consistency"},
	"command-timeout": {"timeout"}, "dial-timeout": {"timeout"}, "print-value-only": {"output"}, "detailed": {"output"}, "profile": {"context"},
	"out": {"output"}, "r": {"prefix"}, "rf": {"prefix"},
}

// seeHelp appends a pointer to the help of cmd to a usage error.
func seeHelp(err error, cmd *cobra.Command) error {
	return fmt.Errorf("%w; see %q", err, cmd.CommandPath()+" --help")
}

// CheckCommand rejects a command line with an unknown command or subcommand. Cobra would report a flag of the intended command
// first, or print some help and exit with 0.
func CheckCommand(root *cobra.Command, args []string) error {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return nil
	}
	if len(args) > 0 && args[0] == "help" {
		args = args[1:]
	}
	cmd, rest, _ := root.Find(args) // its error is about the same unknown command
	words := commandWords(rest)
	if !cmd.HasSubCommands() || len(words) == 0 || cmd == root && words[0] == "help" {
		return nil
	}
	suggestion := suggestCommand(cmd, words)
	err := fmt.Errorf("unknown command %q", words[0])
	if cmd != root {
		err = fmt.Errorf("%s has no command %q", cmd.Name(), words[0])
		if suggestion == "" {
			err = fmt.Errorf("%w; it has %s", err, subcommandNames(cmd))
		}
	}
	return seeHelp(fmt.Errorf("%w%s", err, advice.DidYouMean(suggestion)), cmd)
}

// commandWords returns the arguments that are neither flags nor their values. As cobra does, it assumes that an unknown flag has a value.
func commandWords(args []string) (words []string) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch arg := args[i]; {
		case !strings.HasPrefix(arg, "-"):
			words = append(words, arg)
		case slices.Contains([]string{"-h", "--help", "-v", "--version"}, arg):
		case !strings.Contains(arg, "=") && (len(arg) == 2 || strings.HasPrefix(arg, "--")):
			i++
		}
	}
	return words
}

func subcommandNames(cmd *cobra.Command) string {
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	return strings.Join(names, ", ")
}

// suggestCommand returns the command line that words most likely mean, or "". They follow parent, which does not know the first.
func suggestCommand(parent *cobra.Command, words []string) string {
	root := parent.Root()
	if parent == root && words[0] == "kv" && len(words) > 1 { // as in consul kv get
		if s := suggestCommand(root, words[1:]); s != "" {
			return s
		}
	}
	above := strings.Fields(parent.CommandPath())[1:]
	if s := memberCommand(root, slices.Concat(above, words)); s != "" {
		return s
	}
	if parent == root && strings.EqualFold(words[0], "rolling") && len(words) == 1 {
		return root.Name() + " snapshot rolling or " + root.Name() + " " + rollingRestore
	}
	for n := len(words); n > 0; n-- {
		if ours, ok := ForeignCommands[strings.ToLower(strings.Join(slices.Concat(above, words[:n]), " "))]; ok {
			return root.Name() + " " + ours
		}
	}
	var names []string
	paths := map[string]string{}
	for _, sub := range parent.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			names, paths[name] = append(names, name), sub.CommandPath()
		}
	}
	if name := advice.Closest(words[0], names); name != "" {
		return paths[name]
	}
	for _, group := range parent.Commands() { // as in sett save
		if sub, _, err := group.Find(words[:1]); err == nil && sub != group {
			return sub.CommandPath()
		}
	}
	return ""
}

// Explain adds advice to an error from parsing the flags or checking the arguments of cmd.
func Explain(cmd *cobra.Command, err error) error {
	meant := memberCommand(cmd.Root(), append([]string{cmd.Name()}, cmd.Flags().Args()...)) // as in sett members remove
	return seeHelp(fmt.Errorf("%w%s", withFlagAdvice(cmd, err), advice.DidYouMean(meant)), cmd)
}

// MissingSubcommand returns the error for a command line that ends with cmd, which has subcommands.
func MissingSubcommand(cmd *cobra.Command) error {
	return seeHelp(fmt.Errorf("%s needs one of these commands: %s", cmd.Name(), subcommandNames(cmd)), cmd)
}

// withFlagAdvice improves err if it rejects the flag of another tool, or an argument that begins with a dash. withFlagHint
// has handled misspelled flags.
func withFlagAdvice(cmd *cobra.Command, err error) error {
	if e, ok := errors.AsType[*pflag.ValueRequiredError](err); ok && e.GetSpecifiedName() == "prefix" { // as in etcdctl del app/ --prefix
		return fmt.Errorf("%w; put the prefix after the flag, as in %s --prefix app/", err, cmd.CommandPath())
	}
	e, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	if suggestion := suggestFlag(cmd, e); suggestion != "" {
		return fmt.Errorf("%w%s", e, advice.DidYouMean(suggestion))
	}
	return fmt.Errorf("%w%s", err, dashHint(cmd, err))
}

// suggestFlag returns the replacement for a flag of another tool, or "".
func suggestFlag(cmd *cobra.Command, e *pflag.NotExistError) string {
	// Consul's flags have one dash, as in -recurse and -token=T.
	typed, _, _ := strings.Cut(cmp.Or(e.GetSpecifiedShortnames(), e.GetSpecifiedName()), "=")
	switch cmd.Name() + " --" + typed {
	case "get --keys-only", "get --keys":
		return "sett ls"
	case "restore --rolling", "rolling --restore":
		return "sett " + rollingRestore
	case "backup --rolling", "save --rolling":
		return "sett snapshot rolling"
	}
	for _, name := range append([]string{typed}, foreignFlags[typed]...) {
		if cmd.Flags().Lookup(name) != nil {
			return "--" + name
		}
	}
	return ""
}

// dashHint explains how to pass an argument that begins with a dash, if err rejects one as
// an unknown flag and cmd takes arguments. An unknown flag with two dashes is more likely
// misspelled.
func dashHint(cmd *cobra.Command, err error) string {
	arg, ok := config.UnknownShortFlag(err)
	if !ok {
		return ""
	}
	if strings.Contains(cmd.Use, "-- COMMAND") {
		return fmt.Sprintf("; if %s is for the command, put -- before the command: %s %s", arg, cmd.Parent().CommandPath(), cmd.Use)
	}
	var names []string // of the arguments, in capitals in cmd.Use
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if word == "|" || word != strings.ToUpper(word) {
			break
		}
		names = append(names, word)
	}
	if names == nil {
		return ""
	}
	return fmt.Sprintf("; if %s is not a flag, put -- before the arguments: %s -- %s", arg, cmd.CommandPath(), strings.Join(names, " "))
}
