package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHelpFollowsTheTerminal(t *testing.T) {
	t.Parallel()
	_, screen := withTerminal(t, "", func(terminal *os.File) int {
		if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 60}); err != nil {
			t.Error(err)
		}
		return (&app{out: terminal, err: terminal}).run(t.Context(), []string{"serve", "--help"})
	})
	_, lists, _ := strings.Cut(string(screen), "Usage:")
	if lists == "" || regexp.MustCompile(`[^\r\n]{61}`).MatchString(lists) {
		t.Errorf("the help does not fit 60 columns:\n%s", screen)
	}
}
