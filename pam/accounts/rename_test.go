//go:build root

package accounts

import (
	"os/exec"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAccountIsRenamedWhenSSOUsernameChanges(t *testing.T) {
	onHosts(t, map[string]func(*host){
		// A name that differs only in case: https://github.com/hypothesis/h/pull/4295
		"there and back": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			for i, name := range []statement.Account{"Zoe", "zoe.jones", "zoe"} {
				h.keeps(a, claim(zoe, name, statement.Time(2+i)))
			}
			h.sh("grpck -r; test -f /home/zoe/.profile")
		},
		"after the account was deleted": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			h.give(claim(zoe, "z", 2))
			h.sh("userdel z")
			h.keeps(a, claim(zoe, "zoe.jones", 3))
			h.sh("userdel zoe.jones; groupdel zoe.jones")
			h.keeps(a, Order{Account: "zoe.jones", Owners: []Owner{{Person: "listed-later"}, zoe}})
			h.keeps(a, Order{Account: "Zoe.Jones", Owners: []Owner{{Person: "listed-later"}, zoe}})
		},
		"after root renamed it": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			h.sh("usermod -l zoe.jones zoe")
			h.keeps(a, claim(zoe, "zoe.jones", 2))
		},
		// https://github.com/ansible/ansible/issues/11833
		"once its processes have ended": func(h *host) {
			h.Must(syscall.Mount("proc", "/proc", "proc", 0, ""))
			busy := Owner{Issuer: zoe.Issuer, Subject: brokertest.Nonce()} // usermod sees the processes of other tests
			a := h.give(claim(busy, "zoe", 1))
			session := exec.CommandContext(h.Context(), "sleep", "600")
			session.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: a.UID, Gid: a.GID}}
			h.Must(session.Start())
			h.refuses(claim(busy, "zoe.jones", 2), "close its sessions")
			h.refuses(claim(yann, "zoe", 2), "close its sessions")
			h.keeps(a, claim(busy, "zoe", 1))
			h.Must(session.Process.Kill())
			_ = session.Wait()
			h.keeps(a, claim(busy, "zoe.jones", 2))
		},
		"a swap": func(h *host) {
			hers := h.give(claim(zoe, "zoe", 1))
			his := h.give(claim(yann, "yann", 1))
			h.sh("test -d /home/yann")
			h.keeps(hers, claim(zoe, "yann", 3))
			h.keeps(his, claim(yann, "zoe", 2))
			h.refuses(claim(zoe, "zoe", 1), "more recent SSO login")
		},
		"two accounts from 0.3.0": func(h *host) {
			first := h.createAs030("zoe", zoeUID)
			second := h.createAs030("zoe.jones", zoeUID+1)
			h.keeps(first, claim(zoe, "Zoe", 1))
			h.keeps(second, claim(zoe, "zoe.smith", 2))
		},
	})
}

func TestNewUserReusingAccountNameInheritsNoFilesOrGroups(t *testing.T) {
	after := func(command string, name statement.Account) func(*host) {
		return func(h *host) {
			leaver := h.give(claim(zoe, "zoe", 1))
			h.sh("usermod -aG adm zoe; touch /home/zoe/notes; %s", command)
			if a := h.give(claim(yann, name, 2)); a.UID == leaver.UID || h.Exists(a.Home+"/notes") {
				h.Errorf("the newcomer has %+v", a)
			}
			h.sh(`test "$(id -Gn %s)" = %[1]s; setpriv --reuid %[1]s --regid %[1]s --init-groups test ! -e /home/zoe/notes`, name)
			h.refuses(claim(zoe, "zoe", 1), "more recent SSO login")
			h.keeps(leaver, claim(zoe, "zoe.returns", 3))
		}
	}
	onHosts(t, map[string]func(*host){
		"of a leaver":          after("", "zoe"),
		"in another case":      after("", "Zoe"),
		"of a deleted account": after("userdel zoe", "zoe"),
		"of an unfinished rename": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			h.Replace("/etc/passwd", "zoe:", "z:")
			h.give(claim(yann, "z", 2))
			h.keeps(a, claim(zoe, "zoe", 3))
		},
	})
}

func TestAccountRenameIsRefusedForStaleLoginOrReservedName(t *testing.T) {
	onHosts(t, map[string]func(*host){
		"for an older grant": func(h *host) {
			h.give(claim(zoe, "zoe", 5))
			h.give(claim(zoe, "zoe", 1))
			for _, at := range []ClaimTime{{4, 9}, {5, 4}, {5, 5}} {
				h.refuses(Order{Account: "z", Owners: []Owner{zoe}, Claimed: at}, "more recent SSO login")
				h.refuses(Order{Account: "zoe", Owners: []Owner{yann}, Claimed: at}, "more recent SSO login")
			}
			h.give(Order{Account: "z", Owners: []Owner{zoe}, Claimed: ClaimTime{5, 6}})
		},
		"of an account that the policy names": func(h *host) {
			a := h.give(claim(zoe, "zoe", 1))
			for _, o := range []Order{claim(zoe, "z", 2), claim(yann, "zoe", 2)} {
				o.Reserved = []uint32{a.UID}
				h.refuses(o, "the policy or host.yaml names it")
			}
		},
		"for another provider or a listed user": func(h *host) {
			h.give(claim(zoe, "zoe", 1))
			h.refuses(claim(Owner{Issuer: "https://other.test", Subject: zoe.Subject}, "zoe", 2), "for a different user")
			listed := Owner{Person: "ann"}
			h.refuses(claim(listed, "zoe", 0), "for a different user")
			h.give(claim(listed, "ann", 0))
			h.give(claim(listed, "ann2", 0))
			h.refuses(claim(zoe, "ann", 2), "for a different user")
			h.refuses(claim(Owner{Person: "bob"}, "ann", 0), "for a different user")
		},
		"to a name that the host needs": func(h *host) {
			h.give(claim(zoe, "zoe", 1))
			h.refuses(claim(zoe, "adm", 2), "a group named adm")
			h.refuses(claim(zoe, "docker", 2), "equivalent to root")
			h.refuses(claim(zoe, "pim-former-1", 2), "reserved")
			h.sh("useradd byhand")
			h.Must(h.Make(h.Context(), claim(zoe, "byhand", 2)))
			h.sh("id zoe")
			if h.NeedsRepair("byhand") {
				h.Error("it would repair an account that it did not create")
			}
		},
	})
}

func TestAccountRequestHasALoginTimeOnlyIfItsNameComesFromSSO(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	for signIn, want := range map[*policy.SignIn]ClaimTime{nil: {}, {At: 1, Listed: true}: {}, {At: 1}: {1, 2}} {
		if got := OrderFor(chain, broker.Grant{SignIn: signIn, Asked: 2}).Claimed; got != want {
			t.Errorf("%+v: %v", signIn, got)
		}
	}
}
