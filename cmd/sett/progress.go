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
	bar := a.bytesBar(what, -1)
	return bar, func() { _ = bar.Finish() } // an error affects only the display
}

// bytesBar returns a bar that counts bytes. size is -1 if it is unknown.
func (a *app) bytesBar(what string, size int64) *progressbar.ProgressBar {
	return a.progressBar(what, size, progressbar.OptionShowBytes(true))
}

// keysBar returns a bar that counts keys. total is -1 if it is unknown.
func (a *app) keysBar(total int64) *progressbar.ProgressBar {
	return a.progressBar("keys", total, progressbar.OptionShowBytes(false))
}

// progressBar returns a bar on standard error, or an invisible one if that is no terminal. unit says how it shows its number.
func (a *app) progressBar(what string, size int64, unit progressbar.Option) *progressbar.ProgressBar {
	w := io.Discard
	if isTerminal(a.err) {
		w = verbatim(a.err)
	}
	return progressbar.NewOptions64(size, unit,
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
