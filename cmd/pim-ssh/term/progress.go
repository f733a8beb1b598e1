package term

import (
	"time"

	"github.com/schollz/progressbar/v3"
)

const (
	progressWidth  = 20
	progressRedraw = 100 * time.Millisecond
)

// Progress is one line on stderr that shows how far a long task has come. It disappears when the task is done, and
// makes way for anything else that is printed. A nil Progress shows nothing. Its methods are safe for concurrent use.
type Progress struct {
	terminal *Terminal
	bar      *progressbar.ProgressBar
}

// Progress starts to show a task of total steps, or of an unknown length if total is 0. The caller must call Done. It
// returns nil if stderr is not a terminal, and with --quiet.
func (t *Terminal) Progress(task string, total uint64) *Progress {
	if !t.opt.ShowProgress || t.opt.Quiet {
		return nil
	}
	steps := int64(total)
	if steps <= 0 {
		steps = -1
	}

	p := &Progress{terminal: t, bar: progressbar.NewOptions64(steps,
		progressbar.OptionSetWriter(t.messages),
		progressbar.OptionSetDescription(Escape(task)),
		progressbar.OptionSetWidth(progressWidth),
		progressbar.OptionThrottle(progressRedraw),
		// An interval of 0 stops the library from starting a goroutine for animation. The bar is then redrawn only when
		// it advances.
		progressbar.OptionSetSpinnerChangeInterval(0),
		progressbar.OptionSetPredictTime(false),
		progressbar.OptionShowCount(),
		progressbar.OptionClearOnFinish(),
		progressbar.OptionSetRenderBlankState(true))}
	t.progress.Swap(p).clear()
	return p
}

// Add counts more steps as done.
func (p *Progress) Add(steps int) {
	if p != nil {
		_ = p.bar.Add(steps) // Add fails only if the count exceeds the total, which must not stop the task
	}
}

// Done removes the progress line from the terminal.
func (p *Progress) Done() {
	if p != nil && p.terminal.progress.CompareAndSwap(p, nil) {
		p.clear()
	}
}

func (p *Progress) clear() {
	if p != nil {
		_ = p.bar.Clear() // fails only if stderr is gone
	}
}

func (t *Terminal) clearProgress() { t.progress.Load().clear() }
