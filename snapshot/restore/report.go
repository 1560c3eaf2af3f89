package restore

// Reporter receives the messages of a transfer.
type Reporter interface {
	Note(text string)
	Warn(text string)
	// Progress begins a step that has total bytes, or -1 if that is unknown. done may be called repeatedly.
	Progress(step string, total int64) (advance Counter, done func())
}

// Counter receives numbers of bytes. As a writer, it counts the bytes that it gets.
type Counter func(bytes int64)

func (c Counter) Write(p []byte) (int, error) {
	c(int64(len(p)))
	return len(p), nil
}

// Warnings is a Reporter that keeps the warnings, and ignores all else.
type Warnings []string

// Note implements Reporter.
func (*Warnings) Note(string) {}

// Warn implements Reporter.
func (w *Warnings) Warn(text string) { *w = append(*w, text) }

// Progress implements Reporter.
func (*Warnings) Progress(string, int64) (Counter, func()) { return func(int64) {}, func() {} }
