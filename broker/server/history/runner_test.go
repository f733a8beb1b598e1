package history

import (
	"context"
	"testing"

	"pim-ssh/broker/rules/summary"
)

type withDiskSpace struct{ Cluster }

func (withDiskSpace) Low() bool { return false }

func TestEventHistoryIsSavedEvenIfBrokerStopsWhileCatchingUp(t *testing.T) {
	l := newRoutine(t)
	l.addDays(1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	r := l.runner(t)
	r.Cluster = withDiskSpace{}
	r.History = New(&l.leaves, func(summary.Event) { stop() })

	r.Run(ctx)

	must(t, New(&l.leaves, ignore).Load(r.File))
}
