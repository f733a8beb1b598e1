//go:build root

package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

func TestExpiryWarningIsGivenOncePerThreshold(t *testing.T) {
	const m = time.Minute
	type look struct {
		end  statement.Time
		left time.Duration
	}
	for sentence, c := range map[string]struct {
		looks []look
		told  []time.Duration
	}{
		"an hour, looked at often": {[]look{{1, 60 * m}, {1, 10*m + 1}, {1, 10 * m}, {1, 9 * m},
			{1, 5 * m}, {1, 4 * m}, {1, m}, {1, 1}}, []time.Duration{10 * m, 5 * m, m}},
		"ten minutes: not at ten": {[]look{{1, 10 * m}, {1, 10*m - 1}, {1, 5 * m}, {1, m}},
			[]time.Duration{5 * m, m}},
		"five minutes: at one alone": {[]look{{1, 5*m - 1}, {1, m - 1}}, []time.Duration{m}},
		"a minute: never":            {[]look{{1, m}, {1, 30 * time.Second}, {1, 1}}, nil},
		"nobody looked for a while: the last mark alone": {[]look{{1, 60 * m}, {1, 3 * m}, {1, m}},
			[]time.Duration{5 * m, m}},
		"an agent that restarts repeats nothing": {[]look{{1, 8 * m}, {1, 5 * m}}, []time.Duration{5 * m}},
		"extended between the marks: they begin anew": {[]look{{1, 60 * m}, {1, 10 * m}, {2, 38 * m}, {2, 33 * m},
			{2, 10 * m}, {2, 5 * m}}, []time.Duration{10 * m, 10 * m, 5 * m}},
		"extended: the old end is told of no more": {[]look{{1, 60 * m}, {1, 6 * m}, {2, 26 * m}, {2, 25 * m},
			{2, 21 * m}}, []time.Duration{10 * m}},
		"an end that came nearer, past a mark": {[]look{{2, 60 * m}, {1, 7 * m}, {1, 5 * m}},
			[]time.Duration{5 * m}},
		"over, and past it": {[]look{{1, 60 * m}, {1, 0}, {1, -m}}, nil},
		"a wall clock set on by half an hour of the hour": {[]look{{1, 40 * m}, {1, 10 * m}}, []time.Duration{10 * m}},
	} {
		t.Run(sentence, func(t *testing.T) {
			var w warning
			var warned []time.Duration
			for _, l := range c.looks {
				if mark := w.due(l.end, l.left); mark != 0 {
					warned = append(warned, mark)
				}
			}
			if diff := cmp.Diff(c.told, warned); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// Sessions under a grant, also under an extended one, get a warning before their own end, once at each mark, and no
// other.
func TestUsersAreWarnedOnTheirTerminalsBeforeGrantExpires(t *testing.T) {
	x := newGrantHost(t, nil)
	first, err := broker.Prove(x.deployment.Chain, x.first)
	if err != nil {
		t.Fatal(err)
	}
	cgroup, exists := x.cgroupOf(first.Stem)
	if !exists {
		t.Fatal("no unit")
	}
	s := hosttest.NewTerminal(t, nil, "/bin/sleep", "600").MoveTo(t, cgroup, "s-99")
	s.StartReading()
	want := ""
	wantWarning := func(minutes string, by broker.GrantID) {
		t.Helper()
		want += fmt.Sprintf("\r\npim-ssh: %s left; to extend, run: pim-ssh extend %s --why \"...\"\r\n", minutes, by)
		wait.For(t, minutes, func() bool { return s.Output() == want })
	}
	x.passSeconds(250) // of 600 seconds: at 10 minutes nothing is said
	x.passSeconds(60)
	wantWarning("5 minutes", first.ID)
	x.passSeconds(60)
	d := x.deployment.Extension(x.first, 900, brokertest.Key(t), nil, "bob")
	second, err := broker.Prove(x.deployment.Chain, d)
	if err != nil {
		t.Fatal(err)
	}
	x.takeGrants(d)
	x.wantTimersAtEndOf(x.first, d)
	x.passSeconds(180) // the old end's last minute
	x.passSeconds(200) // beyond it: what runs is carried
	x.passSeconds(200)
	wantWarning("10 minutes", second.ID)
	x.passSeconds(300)
	wantWarning("5 minutes", second.ID)
	x.passSeconds(240)
	wantWarning("1 minute", second.ID)
	if n := strings.Count(s.Output(), "left"); n != 4 {
		t.Errorf("warned %d times:\n%s", n, s.Output())
	}
}
