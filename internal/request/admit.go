package request

// Admit is called with the number of bytes that are about to be read into memory. It returns an error if there is no memory
// for them. A nil Admit admits everything.
type Admit func(bytes int) error

// Ask calls a, unless it is nil.
func (a Admit) Ask(bytes int) error {
	if a == nil {
		return nil
	}
	return a(bytes)
}
