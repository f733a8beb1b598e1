//go:build root

package accounts

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHalfMadeAccountIsRepaired(t *testing.T) {
	order := claim(zoe, "zoe", 1)
	after := func(damage string) func(*host) {
		return func(h *host) {
			a := h.createAs030("zoe", zoeUID)
			binding := h.Read(h.bindingPath(zoeUID))
			h.sh("%s", damage)
			if !h.NeedsRepair("zoe") {
				h.Error("the agent would not repair it")
			}
			h.keeps(a, order)
			if h.sh("stat -c %%U /home/zoe/.profile") != "zoe" || h.Read(h.bindingPath(zoeUID)) != binding {
				h.Error("the startup files are not hers, or the binding has changed")
			}
		}
	}
	onHosts(t, map[string]func(*host){
		// https://github.com/gravitational/teleport/issues/65579
		"no home": after("rm -r /home/zoe"),
		// https://github.com/pingcap/tiup/issues/610
		"an empty home that root owns": after("rm -r /home/zoe; mkdir /home/zoe"),
		"a home on another disk":       after("mv /home/zoe /var; ln -s /var/zoe /home"),
		"no line in shadow":            after("sed -i /^zoe/d /etc/shadow"),
		"a damaged state":              after(`echo '{"complete":true,' >` + Machine.statePath(zoeUID)),
		// https://github.com/jasonish/suricata-rpms/issues/5
		"only its group": func(h *host) {
			a := h.createAs030("zoe", zoeUID)
			h.sh("userdel zoe; getent group zoe")
			h.keeps(a, order)
		},
		// https://github.com/csirtgadgets/bearded-avenger-deploymentkit/issues/27
		"a read-only /home": func(h *host) {
			h.Freeze("/home")
			if h.Make(h.Context(), order) == nil {
				h.Fatal("it succeeded")
			}
			h.refuses(claim(zoe, "z", 1), "more recent SSO login")
			h.refuses(order, "read-only file system")
			h.Must(unix.Unmount("/home", 0))
			h.give(order)
		},
		"but never with somebody else's files": func(h *host) {
			h.createAs030("zoe", zoeUID)
			h.Must(os.Chown("/home/zoe", 7, 7))
			h.refuses(order, "out of the way")
			h.sh("userdel zoe")
			h.refuses(order, "out of the way")
		},
		"and a lock stays": func(h *host) {
			h.createAs030("zoe", zoeUID)
			h.sh("usermod --lock zoe")
			h.tool("groupmod", "exit 1") // a whole account needs no change
			h.give(order)
			h.sh("grep '^zoe:!' /etc/shadow")
		},
	})
}

func TestFailedAccountSetupStepIsReportedAndRetried(t *testing.T) {
	failing := func(damage func(*host), why string) func(*host) {
		return func(h *host) {
			a := h.createAs030("zoe", zoeUID)
			h.sh("rm -r /home/zoe; sed -i /^zoe/d /etc/shadow")
			damage(h)
			h.refuses(claim(zoe, "zoe", 1), why)
			h.Remove("/run/bin")
			_ = unix.Unmount(h.bindingPath(zoeUID), 0)
			h.keeps(a, claim(zoe, "zoe", 1))
		}
	}
	onHosts(t, map[string]func(*host){
		"usermod": failing(func(h *host) { h.tool("usermod", "exit 1") }, "usermod --password"),
		"cp":      failing(func(h *host) { h.tool("cp", "exit 1") }, "cp --recursive"),
		"getent":  failing(func(h *host) { h.tool("getent", `[ $3 = zoe ] && exit 2; exit 1`) }, "getent group -- 2"),
		"binding": failing(func(h *host) { h.Freeze(h.bindingPath(zoeUID)) }, Machine.Bindings),
		"state": func(h *host) {
			h.Freeze(h.statePath(zoeUID))
			h.refuses(claim(zoe, "zoe", 1), ".state")
			h.createAs030("zoe", zoeUID)
			h.refuses(claim(zoe, "z", 1), ".state")
		},
		"the binding of a new account": func(h *host) {
			h.tool("getent", "mkdir -p "+h.bindingPath(zoeUID)+"; exit 2")
			h.refuses(claim(zoe, "zoe", 1), h.bindingPath(zoeUID))
		},
		"the group of a new account": func(h *host) {
			h.tool("getent", "test -e "+h.bindingPath(zoeUID)+" && exit 1; exit 2")
			h.refuses(claim(zoe, "zoe", 1), "getent group")
		},
		"the last state": func(h *host) {
			h.createAs030("zoe", zoeUID)
			h.tool("getent", fmt.Sprintf("rm %s && mkdir %[1]s; exit 2", h.statePath(zoeUID)))
			h.refuses(claim(zoe, "zoe", 1), ".state")
		},
		"reading shadow": func(h *host) {
			h.createAs030("zoe", zoeUID)
			h.Shadow = "/etc/missing"
			h.refuses(claim(zoe, "zoe", 1), h.Shadow)
		},
		"a write of usermod": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			h.Write("/etc/passwd+/obstacle", "")
			h.refuses(claim(zoe, "z", 2), "usermod --login")
			h.Remove("/etc/passwd+")
			h.keeps(a, claim(zoe, "z", 2))
		},
	})
}
