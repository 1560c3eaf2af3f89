package main

import (
	"bufio"
	"fmt"

	"github.com/settkv/sett/kv/input"
)

// tell says on standard error what a command has made or kept. Standard output stays free for its result.
func (a *app) tell(format string, args ...any) {
	fmt.Fprintln(a.err, "sett: "+fmt.Sprintf(format, args...))
}

// accepts offers a further step on a terminal, and reports whether the user wants it. Enter means yes.
func (a *app) accepts(question string) bool {
	if !a.canAsk() {
		return false
	}
	fmt.Fprint(a.err, question+" [Y/n] ")
	line, err := bufio.NewReader(a.in).ReadString('\n')
	if err != nil {
		fmt.Fprintln(a.err)
		return false
	}
	word := input.Word(line)
	return word == "" || word == "y" || word == "yes"
}
