package term

// PastedLines is not supported on Windows, and returns a nil channel. A console read that was left waiting would
// swallow the answer to the next prompt.
func (t *Terminal) PastedLines() (lines <-chan string, stop func()) { return nil, func() {} }
