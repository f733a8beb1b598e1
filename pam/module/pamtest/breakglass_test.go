//go:build root

package pamtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestBreakglassAndConsoleNeedNoAgent also checks that the agent is asked about everybody who only looks like a
// custodian or like root at the console.
func TestBreakglassAndConsoleNeedNoAgent(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	const unit = "pim-breakglass@7-100.service"
	sudo := func(by, cgroup string) conversation {
		return conversation{Service: "sudo", User: by, RUser: by, UID: 61020, Target: "root", Calls: "A",
			Cgroup: cgroup}
	}
	console := func(user, tty, from string) conversation {
		return conversation{Service: "login", User: user, TTY: tty, RHost: from, Calls: "A"}
	}
	enters := results("account", "success")
	for sentence, c := range map[string]struct {
		by    conversation
		shut  bool   // the policy says `console: refuse`
		dead  bool   // nobody can read what it says
		asked string // of a peer that refuses
	}{
		"custodians, whose keys sshd has taken": {by: call("sshd", "breakglass", 0, "A")},
		"somebody else by sshd":                 {by: call("sshd", "postgres", 0, "A"), asked: "A sshd"},
		"custodians' sudo in their unit":        {by: sudo("breakglass", unit)},
		"their account's sudo anywhere else":    {by: sudo("breakglass", "cron.service"), asked: "A sudo"},
		"in a unit of that name of one's own manager": {by: sudo("breakglass", "user@61020.service/"+unit),
			asked: "A sudo"},
		"somebody else's sudo in their unit":   {by: sudo("alice", unit), asked: "A sudo"},
		"their account by a password":          {by: console("breakglass", "tty1", ""), asked: "A login"},
		"root at the machine's own console":    {by: console("root", "tty1", "")},
		"root at a serial line":                {by: console("root", "/dev/ttyS0", "")},
		"root where the policy refuses it":     {by: console("root", "tty1", ""), shut: true, asked: "A login"},
		"root where the disk is dead":          {by: console("root", "tty1", ""), dead: true},
		"root at a terminal of a program's":    {by: console("root", "pts/0", ""), asked: "A login"},
		"root at such a one by its whole name": {by: console("root", "/dev/pts/0", ""), asked: "A login"},
		"root at a terminal without a name":    {by: console("root", "UNKNOWN", ""), asked: "A login"},
		"root at one of an unknown number":     {by: console("root", "/dev/tty??", ""), asked: "A login"},
		"root at /dev/tty":                     {by: console("root", "/dev/tty", ""), asked: "A login"},
		"root at a terminal outside of /dev":   {by: console("root", "/run/x/0", ""), asked: "A login"},
		"root at a hypervisor's console":       {by: console("root", "hvc0", "")},
		"a cron job of custodians":             {by: call("cron", "breakglass", 0, "A"), asked: "A cron"},
		"a user manager of custodians": {by: call("systemd-user", "breakglass", 0, "A"),
			asked: "A systemd-user"},
		"a cron job of a role's account":      {by: call("cron", "postgres", 0, "A")},
		"root at no terminal":                 {by: console("root", "", ""), asked: "A login"},
		"root from another machine":           {by: console("root", "tty1", "192.0.2.7"), asked: "A login"},
		"root by another name at the console": {by: console("toor", "tty1", ""), asked: "A login"},
	} {
		t.Run(sentence, func(t *testing.T) {
			grantOnly := []string{"breakglass", "postgres", "root"}
			if c.shut {
				grantOnly = append(grantOnly, ".console-refused")
			}
			st := newStack(s, t, module, grantOnly)
			if c.dead {
				must(t, os.RemoveAll(st.state))
				must(t, os.Symlink(st.state, st.state))
			}
			text, err := os.ReadFile(filepath.Join(st.conf, c.by.Service))
			must(t, err)
			must(t, os.WriteFile(filepath.Join(st.conf, c.by.Service),
				append([]byte("account [success=done default=ignore] "+module+" breakglass\n"), text...), 0o644))
			p := listen(t, st.socket, denying)
			c.by.ConfDir = st.conf
			if c.by.Cgroup != "" {
				c.by.Cgroup = cgroup(t, c.by.Cgroup)
			}
			want := enters
			if c.asked != "" {
				want = results("account", denied)
			}
			if diff := cmp.Diff(want, st.runConversation(c.by).Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
			if asked := p.waitForKinds(c.asked); asked != c.asked {
				t.Errorf("the agent was asked %q, want %q", asked, c.asked)
			}
		})
	}
}
