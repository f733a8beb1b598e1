//go:build root && slow

package accounts

import (
	"fmt"
	"strings"
	"testing"
)

// interrupting returns test cases in which strace kills a tool at the first call of a system call, then at the second, and
// so on until the tool finishes. Make does not clean up after an error, so killing Make itself would leave the same states.
func interrupting(calls map[string]string, prepare func(*host) Order, check func(*host, Order)) map[string]func(*host) {
	cases := map[string]func(*host){}
	for tool, patterns := range calls {
		for call := range strings.FieldsSeq(patterns) {
			cases[tool+" "+call] = func(h *host) {
				for n := 1; ; n++ {
					h.reset()
					order := prepare(h)
					h.tool(tool, fmt.Sprintf(`exec strace -Ao /run/trace -e 'trace=/^%s' -e 'inject=/^%[1]s:signal=KILL:when=%d' /usr/sbin/%s "$@"`, call, n, tool))
					err := h.Make(h.Context(), order)
					isKilled := strings.Contains(h.Read("/run/trace"), "killed by SIGKILL")
					if isKilled != (err != nil) || (!isKilled && n == 1) {
						h.Fatalf("call %d: %v\n%s", n, err, h.Read("/run/trace"))
					}
					if !isKilled {
						return
					}
					if strings.Contains(h.Read("/etc/passwd"), "\n"+string(order.Account)+":") && !h.NeedsRepair(order.Account) {
						h.Errorf("call %d: the agent would not repair the account", n)
					}
					h.Remove("/run/bin")
					check(h, order)
				}
			}
		}
	}
	return cases
}

func TestAccountCreationRecoversFromKilledUseradd(t *testing.T) {
	onHosts(t, interrupting(map[string]string{"groupadd": "rename exit", "useradd": "rename mkdir f?chown(at)?$ exit"},
		func(*host) Order { return claim(zoe, "zoe", 1) },
		func(h *host, o Order) {
			if a := h.give(o); a.UID != zoeUID || h.sh("stat -c %%a /home/zoe") != "700" {
				h.Errorf("%+v\n%s", a, h.sh("ls -la /home/zoe"))
			}
		}))
}

func TestAccountRenameRecoversFromKilledUsermod(t *testing.T) {
	onHosts(t, interrupting(map[string]string{"usermod": "rename exit", "groupmod": "rename exit"},
		func(h *host) Order {
			h.give(claim(zoe, "zoe", 1))
			h.sh("usermod -aG adm -e 1 zoe")
			return claim(zoe, "jones", 2)
		},
		func(h *host, o Order) {
			h.give(o)
			h.sh("cd /etc; grpck -r; grep '^jones:.*:1:$' shadow; grep '^adm:.*:jones$' group; ! grep zoe shadow group gshadow")
		}))
}
