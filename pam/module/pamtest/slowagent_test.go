//go:build root

package pamtest

import (
	"testing"
	"time"

	"pim-ssh/pam/module/wire"
)

// stall is longer than the module's and pim-principals' short timeouts, but shorter than PIM_WAIT_MS.
const stall = 4 * time.Second

func TestOnlyCallersThatNeedAGrantWaitForASlowAgent(t *testing.T) {
	t.Parallel()
	module, err := Build(t.TempDir(), Module(), Strict)
	must(t, err)
	s := newSandbox(t)
	enforcing := []string{"postgres"}
	for sentence, c := range map[string]struct {
		grantOnly []string
		by        conversation
		want      string
		waits     bool
	}{
		"sudo":                       {enforcing, call("sudo", "alice", aliceUID, "A"), "success", true},
		"a login":                    {enforcing, call("sshd", "postgres", 0, "A"), "success", true},
		"a login's session":          {enforcing, call("sshd", "postgres", 0, "O"), "success", true},
		"a login to another account": {enforcing, call("sshd", "alice", 0, "A"), "success", false},
		"su, which no grant allows":  {enforcing, call("su", "postgres", aliceUID, "A"), denied, false},
		"sudo in observe mode":       {nil, call("sudo", "alice", aliceUID, "A"), "success", false},
		"a login in observe mode":    {nil, call("sshd", "postgres", 0, "A"), "success", false},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			st := newStack(s, t, module, c.grantOnly)
			do := script(neverAnswering)
			run := st.runWithoutWaiting
			if c.waits {
				do = delayed(stall, allowing)
				run = st.runConversation
			}
			listen(t, st.socket, do)
			c.by.ConfDir = st.conf
			if got := run(c.by).Results; got["account"]+got["open"] != c.want {
				t.Errorf("%v, want %s", got, c.want)
			}
		})
	}
}

func TestSSHDWaitsForASlowAgentOnlyIfTheAccountNeedsAGrant(t *testing.T) {
	h := newLoginHost(t)
	h.startAgent(t, allowing)
	h.principals(t, delayed(stall, answering(wire.Answer{Allow: true, Principal: principal})))
	helper := func(account string) int {
		return h.run("/etc/pim-test/pim-principals", account, sshdArgs[1], sshdArgs[2], sshdArgs[3]).code
	}
	if code := helper("postgres"); code != 0 {
		t.Errorf("postgres: exit %d", code)
	}
	if code := helper("alice"); code != 1 {
		t.Errorf("alice, who has other ways in: exit %d", code)
	}
}
