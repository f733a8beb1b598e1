//go:build root

package pamtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// For members of a Unix group by a grant, the module asks the agent in every service that could start a session with
// the group. For others it does not.
func TestEveryPAMServiceAsksTheAgentAboutMembersOfGrantedGroups(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, c := range map[string]struct {
		member string // the file that is there; none when empty
		by     conversation
		asked  string
		want   map[string]string
	}{
		"sshd is asked, and its session": {"alice", call("sshd", "alice", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd's close is reported and cannot fail": {"alice", call("sshd", "alice", 0, "C"), "C sshd",
			results("close", "success")},
		"sshd by another name of the account is": {"postgres", call("sshd", "pg2", 0, "A"), "A sshd",
			results("account", denied)},
		"cron is asked, by root as it comes": {"alice", call("cron", "alice", 0, "A"), "A cron",
			results("account", denied)},
		"at is asked": {"alice", call("atd", "alice", 0, "A"), "A atd",
			results("account", denied)},
		"a user manager is asked": {"alice", call("systemd-user", "alice", 0, "A"), "A systemd-user",
			results("account", denied)},
		"su is asked": {"alice", call("su", "alice", malloryUID, "A"), "A su",
			results("account", denied)},
		"login is asked": {"alice", call("login", "alice", 0, "A"), "A login",
			results("account", denied)},
		"a daemon's login is asked": {"alice", call("vsftpd", "alice", 0, "A"), "A vsftpd",
			results("account", denied)},
		"su by root is not": {"alice", call("su", "alice", 0, "AO"), "",
			results("account", "success", "open", "success")},
		"sessions that account let begin are not": {"alice", call("cron", "alice", 0, "OC"), "",
			results("open", "success", "close", "success")},
		"another account is not": {"alice", call("sshd", "mallory", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"nobody is when nobody is a member": {"", call("sshd", "alice", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"a name with a slash is no member": {"alice", call("cron", "x/../alice", 0, "A"), "",
			results("account", "success")},
		"the directory itself is no member": {"alice", call("cron", ".", 0, "A"), "",
			results("account", "success")},
		"an unknown name is no member": {"alice", call("cron", "ghost", 0, "A"), "",
			results("account", "success")},
		"a place that cannot be asked is a member's": {"/file", call("cron", "alice", 0, "A"), "A cron",
			results("account", denied)},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{"root"})
			members := filepath.Join(filepath.Dir(st.state), "members")
			st.setLine(t, module+" socket="+st.socket+" state="+st.state+" members="+members)
			switch c.member {
			case "":
			case "/file":
				must(t, os.WriteFile(members, nil, 0o644))
			default:
				must(t, os.MkdirAll(filepath.Join(members, c.member), 0o755))
			}
			p := listen(t, st.socket, denying)
			c.by.ConfDir = st.conf
			got := st.runConversation(c.by)
			if diff := cmp.Diff(c.want, got.Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
			if asked := p.waitForKinds(c.asked); asked != c.asked {
				t.Errorf("the agent was asked %q, want %q", asked, c.asked)
			}
		})
	}
}
