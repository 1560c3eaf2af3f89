package main

import (
	"fmt"
	"io"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progress returns a writer that counts its bytes and shows them in a progress bar on standard
// error, if that is a terminal. done removes the bar.
func (a *app) progress(what string) (w io.Writer, done func()) {
	if !isTerminal(a.err) {
		return io.Discard, func() {}
	}
	bar := a.progressBar(what, -1, true)
	return bar, func() { _ = bar.Finish() } // an error affects only the display
}

// progressBar returns a bar on standard error, or an invisible one if that is no terminal. size is -1 if it is unknown.
func (a *app) progressBar(what string, size int64, inBytes bool) *progressbar.ProgressBar {
	w := io.Discard
	if isTerminal(a.err) {
		w = verbatim(a.err)
	}
	return progressbar.NewOptions64(size, progressbar.OptionShowBytes(inBytes),
		progressbar.OptionSetWriter(w),
		progressbar.OptionShowCount(),
		progressbar.OptionShowTotalBytes(size >= 0),
		progressbar.OptionSetDescription(what),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetSpinnerChangeInterval(0), // the library's timer reads the bar without its lock
		progressbar.OptionClearOnFinish(),
	)
}

// showStatus writes a line that replaces the last one, if standard error is a terminal.
func (a *app) showStatus(text string) {
	if isTerminal(a.err) {
		fmt.Fprintf(a.err, "%-79.79s", text)
		fmt.Fprint(verbatim(a.err), "\r")
	}
}

// progressLine returns a function that shows a line on standard error. On a terminal each line replaces the last one,
// and done removes it. Elsewhere at most one line is written in each interval.
func (a *app) progressLine(interval time.Duration) (show func(string), done func()) {
	if isTerminal(a.err) {
		return a.showStatus, func() { a.showStatus("") }
	}
	last := time.Now()
	return func(line string) {
		if time.Since(last) >= interval {
			last = time.Now()
			fmt.Fprintln(a.err, line)
		}
	}, func() {}
}
