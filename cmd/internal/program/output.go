package program

import (
	"fmt"
	"io"
	"sync/atomic"
)

// Output writes to To and keeps the first error.
type Output struct {
	To    io.Writer
	first atomic.Pointer[error]
}

// Write writes to To.
func (w *Output) Write(data []byte) (int, error) {
	n, err := w.To.Write(data)
	if err != nil {
		err = fmt.Errorf("the command ran, but its output is incomplete: %w", err)
		w.first.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Err returns the first error of Write, or nil.
func (w *Output) Err() error {
	if err := w.first.Load(); err != nil {
		return *err
	}
	return nil
}
