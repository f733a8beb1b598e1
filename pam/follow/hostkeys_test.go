//go:build root

package follow

import (
	"context"
	"errors"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/hosttest"
)

// TestChangedHostKeysAreReported, when that is another than they know, and once.
func TestChangedHostKeysAreReported(t *testing.T) {
	d := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, d)
	a := newFollower(m, "")
	second := d.Chain.Current().Brokers["b1"].Identity // any key
	var shown []statement.Key
	var failed error
	a.config.HostKeys = func(context.Context) ([]statement.Key, error) { return shown, failed }
	told := func(what string, want ...[]statement.Key) {
		t.Helper()
		a.reportNewHostKeys(t.Context())
		a.reportNewHostKeys(t.Context())
		var said [][]statement.Key
		for _, r := range m.Reports() {
			if r.What == statement.HostKeysChanged {
				said = append(said, r.HostKeys)
			}
		}
		if !slices.EqualFunc(said, want, slices.Equal) {
			t.Errorf("%s: told %v, want %v", what, said, want)
		}
	}
	one := []statement.Key{hosttest.HostKey}
	both := []statement.Key{hosttest.HostKey, second}
	slices.Sort(both)
	shown = one
	told("before it is enrolled")
	enrol := func(context.Context, statement.Proof) error { return nil }
	if err := a.enrolOnce(t.Context(), enrol); err != nil {
		t.Fatal(err)
	}
	told("what the enrolment says")
	shown = both
	told("another key", both)
	failed = errors.New("sshd -T: Bad configuration option")
	told("while sshd's configuration is torn", both)
	failed = nil
	shown = []statement.Key{second}
	told("the old key gone", both, shown)
	a.stop()
	a = newFollower(m, "")
	a.config.HostKeys = func(context.Context) ([]statement.Key, error) { return shown, nil }
	told("after a restart", both, shown)
	restore := hosttest.SignRestore(d, nil)
	if err := a.receiver.NewStream(true, nil).Take(watch.Frame{Restore: &restore}); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	told("to brokers that were restored, and may know only what was before", both, shown, shown)
}
