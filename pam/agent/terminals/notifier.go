package terminals

import (
	"context"
	"log/slog"

	"pim-ssh/pam/system"
)

// notice is a line to be written to all terminals of some cgroups.
type notice struct {
	cgroups []system.Cgroup
	line    string
}

// maxNotices is how many notices may wait to be written.
const maxNotices = 256

// Notifier writes lines on terminals, one after another.
type Notifier struct {
	log     *slog.Logger
	notices chan notice
}

// NewNotifier makes a notifier. It writes nothing until Run is called.
func NewNotifier(log *slog.Logger) *Notifier { return &Notifier{log, make(chan notice, maxNotices)} }

// Notify queues a line for the terminals of the processes in the given cgroups. Run writes it later, so Notify never
// waits for a terminal.
func (n *Notifier) Notify(cgroups []system.Cgroup, line string) {
	select {
	case n.notices <- notice{cgroups, line}:
	default:
		n.log.Warn("dropped a warning for terminals: too many are queued", "line", line)
	}
}

// Run writes the queued lines to their terminals until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-n.notices:
			n.write(next.cgroups, next.line)
		}
	}
}

// write writes a line to the terminals of the processes in the given cgroups.
func (n *Notifier) write(cgroups []system.Cgroup, line string) {
	all := system.ProcessesIn(cgroups...)
	for _, d := range devicesOf(all) {
		if !d.belongsTo(all) {
			n.log.Debug("skipped a terminal that belongs to another session", "device", uint32(d))
			continue
		}
		if err := d.write(line); err != nil {
			n.log.Debug("cannot write to a terminal", "error", err)
		}
	}
}
