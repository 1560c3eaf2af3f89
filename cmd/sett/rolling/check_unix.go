//go:build unix

package rolling

// A user's command erases a disk, so it can't be tried. A rehearsal follows it without running its programs. It checks
// the syntax, and that each program, script and Compose file exists. It reads shell scripts in the same way.
//
// The shell itself expands the words, after it has run the earlier commands that change only its own state. For
// example, "cd ops && sh $HOME/replace" runs the cd, expands the second command, and reads that script. The rehearsal
// ends at the first construct whose course it can't foresee, such as if, || or $(…).

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxScriptBytes bounds the scripts that are read, and maxDepth those that call each other.
	maxScriptBytes = 64 << 10
	maxDepth       = 4
)

var (
	// token matches a comment, a word, a redirection or an operator.
	token = regexp.MustCompile(`#.*|\d*[<>]+&?|` +
		`(?:'[^']*'|"(?:\\(?s:.)|[^"\\])*"|\\(?s:.)|[^\s;&|<>'"\\])+|[;&|]+|\n`)
	redirection = regexp.MustCompile(`^\d*[<>]`)
	literal     = regexp.MustCompile(`^'[^']*'$`)
	// opaque matches a word whose expansion may run a program, or depends on the script's name. It also matches the
	// quotes that token does not understand.
	opaque          = regexp.MustCompile("[`()]|" + `\$'|\$\{[^}]*["']|\$\{?0|BASH_SOURCE`)
	assignment      = regexp.MustCompile(`^\w+=`)
	wrapper         = regexp.MustCompile(`^(exec|env|nohup|nice|sudo|timeout|\d+[sm]?)$`) // the number is that of timeout
	wrappingProgram = regexp.MustCompile(`^(env|nohup|nice|sudo|timeout)$`)
	composeVerb     = regexp.MustCompile(`^(up|down|rm|stop|start|restart|kill|run|exec|create)$`)
	composeFile     = regexp.MustCompile(`^(-f|--file)`)
	interpreter     = regexp.MustCompile(`^(python[\d.]*|perl|ruby|node|php)$`)

	shells = []string{"sh", "bash", "dash", "ksh", "zsh"}
	// ownState are the builtins that change only the shell, and neutral those that change nothing that matters here.
	ownState = []string{"cd", "export", "set", "shift", "unset"}
	neutral  = []string{":", "true", "echo", "trap", "umask"}

	errUnforeseeable = errors.New("the rehearsal ends here")
)

// rehearsal is the state of a shell that follows a script.
type rehearsal struct {
	shell   string
	environ []string
	state   string // commands that rebuild the directory, the variables and the arguments
	earlier string // the commands with an effect so far; they may create the files that they name
	depth   int
	asRoot  bool // permissions and PATH are those of another user
}

// check returns an error if the command would certainly fail for this node.
func (c Command) check(ctx context.Context, node string) error {
	words := shellWords(strings.TrimSpace(c.Line))
	return rehearsal{environ: c.Environ}.script(ctx, words[0], words[2], []string{node})
}

// quoted returns words as text for a shell.
func quoted(words []string) (text string) {
	for _, word := range words {
		text += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return text
}

// run calls the shell. Its error has the shell's message.
func (r rehearsal) run(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, r.shell, args...)
	cmd.Env, cmd.Stderr = r.environ, &stderr
	out, err := cmd.Output()
	if err != nil { // not wrapped: the exit code of a check is not that of the command
		return "", errors.New(cmp.Or(strings.Join(strings.Fields(stderr.String()), " "), err.Error()))
	}
	return string(out), nil
}

// script checks the text of a script, which shell would run with args.
func (r rehearsal) script(ctx context.Context, shell, text string, args []string) error {
	r.shell, r.state = shell, r.state+"set --"+quoted(args)+"\n"
	r.depth++
	if r.depth > maxDepth || strings.Contains(text, "extglob") { // that option changes the syntax
		return nil
	}
	if _, err := r.run(ctx, "-n", "-c", text); err != nil {
		return err
	}
	var words []string
	tokens := token.FindAllString(strings.ReplaceAll(text, "\\\n", "")+"\n", -1)
	for i, t := range tokens {
		switch {
		case t == "||" || strings.HasPrefix(t, "<<"):
			return nil
		case strings.Trim(t, ";&|\n") == "":
			if err := r.command(ctx, words); errors.Is(err, errUnforeseeable) {
				return nil
			} else if err != nil {
				return err
			}
			words = nil
		case t[0] == '#' || redirection.MatchString(t) || i > 0 && redirection.MatchString(tokens[i-1]):
			r.earlier += t
		default:
			words = append(words, t)
		}
	}
	return nil
}

// command checks one simple command, whose words are not expanded yet.
func (r *rehearsal) command(ctx context.Context, words []string) error {
	line := strings.Join(words, " ")
	first := slices.IndexFunc(words, func(w string) bool { return !assignment.MatchString(w) })
	switch {
	case len(words) == 0:
		return nil
	case slices.ContainsFunc(words, func(w string) bool { return opaque.MatchString(w) && !literal.MatchString(w) }):
		return errUnforeseeable
	case first < 0 || slices.Contains(ownState, words[first]):
		r.state += line + " >/dev/null\n"
		_, err := r.evaluate(ctx, "")
		return err
	case slices.Contains(neutral, words[first]):
		return nil
	}
	inner := *r
	r.earlier += line
	if first > 0 {
		inner.state += "export " + strings.Join(words[:first], " ") + "\n"
	}
	out, err := inner.evaluate(ctx, `printf '%s\0' `+strings.Join(words[first:], " "))
	if err != nil {
		return err
	}
	return inner.program(ctx, strings.Split(strings.TrimSuffix(out, "\x00"), "\x00"))
}

// evaluate runs a harmless command in the present state. If it fails, an earlier program might have prevented that.
func (r rehearsal) evaluate(ctx context.Context, command string) (string, error) {
	out, err := r.run(ctx, "-c", r.state+command)
	if err != nil && r.earlier != "" {
		err = errUnforeseeable
	}
	return out, err
}

// program checks a program and its arguments.
func (r rehearsal) program(ctx context.Context, argv []string) error {
	name, args := filepath.Base(argv[0]), argv[1:]
	switch {
	case assignment.MatchString(argv[0]): // an argument of env or sudo
		r.state += "export" + quoted(argv[:1]) + "\n"
		fallthrough
	case wrapper.MatchString(name):
		if wrappingProgram.MatchString(name) {
			if _, err := r.find(ctx, argv[0]); err != nil {
				return err
			}
		}
		if len(args) == 0 || strings.HasPrefix(args[0], "-") {
			return nil
		}
		r.asRoot = r.asRoot || name == "sudo"
		return r.program(ctx, args)
	}
	path, err := r.find(ctx, argv[0])
	if err != nil || path == "" {
		return err
	}
	switch {
	case slices.Contains(shells, name):
		return r.interpret(ctx, path, args)
	case interpreter.MatchString(name) && len(args) > 0 && !strings.HasPrefix(args[0], "-"):
		_, err := r.read(ctx, args[0])
		return err
	case name == "docker-compose" || name == "docker" && slices.Index(args, "compose") == 0:
		return r.compose(ctx, argv)
	}
	text, _ := r.read(ctx, path) // a program need not be readable
	line, _, _ := strings.Cut(text, "\n")
	if line, ok := strings.CutPrefix(line, "#!"); ok && r.depth < maxDepth {
		r.depth++
		runner := strings.FieldsFunc(line, func(c rune) bool { return c == ' ' || c == '\t' }) // a CR is part of the name
		return r.program(ctx, slices.Concat(runner, []string{path}, args))
	}
	return nil
}

// find returns the path of a program, or "" if the rehearsal can't tell.
func (r rehearsal) find(ctx context.Context, name string) (string, error) {
	if strings.Contains(name, "/") {
		path, err := r.locate(ctx, name)
		if err == nil {
			_, err = exec.LookPath(path)
		}
		if err != nil {
			return "", r.unlessExcused(err, name)
		}
		return path, nil
	}
	out, err := r.run(ctx, "-c", r.state+"command -v --"+quoted([]string{name}))
	switch path := strings.TrimSpace(out); {
	case err != nil:
		return "", r.unlessExcused(fmt.Errorf("the program %q is not found", name), name)
	case !strings.Contains(path, "/"): // a keyword or a builtin
		return "", errUnforeseeable
	default:
		return r.locate(ctx, path)
	}
}

// locate returns the absolute form of a path in the shell's directory.
func (r rehearsal) locate(ctx context.Context, path string) (string, error) {
	if filepath.IsAbs(path) {
		return path, nil
	}
	dir, err := r.run(ctx, "-c", r.state+"pwd -P")
	return filepath.Join(strings.TrimSuffix(dir, "\n"), path), err
}

// unlessExcused returns err, unless an earlier command may create the file name, or another user may have it.
func (r rehearsal) unlessExcused(err error, name string) error {
	if strings.Contains(r.earlier, filepath.Base(name)) || r.asRoot && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// read returns the text of a script, or "" if it is too long or may appear later.
func (r rehearsal) read(ctx context.Context, name string) (string, error) {
	path, err := r.locate(ctx, name)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && !info.IsDir() { // reading empties a pipe
		return "", nil
	}
	f, err := os.Open(path)
	if err != nil {
		return "", r.unlessExcused(err, name)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxScriptBytes))
	if len(text) == maxScriptBytes || bytes.Contains(text, []byte{0}) {
		return "", nil
	}
	return string(text), err
}

// interpret checks the arguments of a shell.
func (r rehearsal) interpret(ctx context.Context, shell string, args []string) error {
	inline := false
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		if strings.Trim(args[0], "-ceuvx") != "" { // another option may take a value, or read a profile
			return nil
		}
		inline = inline || strings.Contains(args[0], "c")
	}
	if len(args) == 0 {
		return nil
	}
	if inline {
		return r.script(ctx, shell, args[0], args[min(2, len(args)):])
	}
	text, err := r.read(ctx, args[0])
	if err != nil {
		return err
	}
	if err := r.script(ctx, shell, text, args[1:]); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return nil
}

// compose lets Docker Compose read its files, if the command names one or needs one.
func (r rehearsal) compose(ctx context.Context, argv []string) error {
	verb := slices.IndexFunc(argv, composeVerb.MatchString)
	if verb < 0 || r.asRoot || argv[verb] != "up" && !slices.ContainsFunc(argv[:verb], composeFile.MatchString) {
		return nil
	}
	_, err := r.run(ctx, "-c", r.state+quoted(argv[:verb])+" config -q")
	return err
}
