//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// shopService is a shell script that creates the account shop, with lingering and an enabled systemd user service.
const shopService = `set -e
	useradd -m -s /bin/sh shop; cd /home/shop; mkdir -p .config/systemd/user/default.target.wants
	printf '[Service]\nExecStart=/bin/sleep 7913\n' >.config/systemd/user/shop.service
	ln -s ../shop.service .config/systemd/user/default.target.wants/
	chown -R shop: .; loginctl enable-linger shop`

// revisionKeepsServices publishes a revision after which an account with a user service needs a grant. The service must
// keep running, and no grant may open that account until root stops the service or accepts it.
func (s *hostLab) revisionKeepsServices(t *testing.T, host string) {
	const service = "shop .*sleep 7913$"
	s.root(t, host, "pim-hostd enforce && "+shopService).Want(t, 0)
	s.awaitProcess(t, host, service)
	pid := s.root(t, host, "pgrep -u shop -x sleep").Out
	s.revise(t, host, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Accounts = append(slices.Clone(role.Accounts), "shop")
		role.Sudo = append(slices.Clone(role.Sudo), policy.SudoRule{As: "shop", Commands: []policy.Command{policy.All}})
		doc.Roles["db-admin"] = role
	})
	wait.Within(t, "the revision", timeout, func() bool {
		return s.root(t, host, "grep -q shop /etc/ssh/sshd_config.d/00-pim-ssh.conf").Code == 0
	})
	s.root(t, host, "pim-hostd enforce").Want(t, 0) // this waits for the agent's own run of enforce
	s.awaitAgentFinding(t, host, "user_services", true)
	s.AwaitSSHD(t, host)
	key := newKey(t)
	d := s.deployment.Dossier("erin", "db-admin", hostName(host), 600, key, "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	ssh := append([]string{"ssh"}, s.putKey(t, host, "k2", key, s.deployment.Certificate(d, key, nil))...)
	login := func(as string) int { return s.ExecAs(t, host, "alice", append(ssh, as+"@localhost", "true")...).Code }
	sudo := func(as string) labtest.Result { return s.ExecAs(t, host, "erin", "sudo", "-n", "-u", as, "true") }
	opens := func() bool { return sudo("shop").Code == 0 && login("shop") == 0 }

	if got := sudo("shop").Refused(t); !strings.Contains(got.Err, "runs shop.service") || login("shop") == 0 {
		t.Errorf("a grant opens shop, or sudo does not say why not: %s", got.Err)
	}
	if sudo("postgres").Code != 0 || login("postgres") != 0 {
		t.Error("the rest of the grant is withheld too")
	}
	if now := s.root(t, host, "pgrep -u shop -x sleep").Out; now != pid {
		t.Errorf("the service was process %s, and is %q", pid, now)
	}
	// Simulate a boot in which the agent starts before the user manager.
	manager := ` "user@$(id -u shop).service"`
	s.root(t, host, "systemctl stop"+manager+" && pim-hostd enforce && systemctl start"+manager).Want(t, 0)
	s.awaitProcess(t, host, service)

	if got := s.root(t, host, "pim-hostd enforce --stop-services").Want(t, 0).Out; !strings.Contains(got,
		"stopping: shop has a systemd user manager, which runs shop.service") {
		t.Errorf("it says %s", got)
	}
	s.awaitNoProcess(t, host, service)
	wait.Within(t, "grants as shop", timeout, opens)

	s.Put(t, host, hostFile, 0o644, []byte(noBrokerConfig+"accept: [user_services shop]\n"))
	s.root(t, host, "pim-hostd enforce").Want(t, 0)
	s.awaitProcess(t, host, service)
	s.awaitAgentFinding(t, host, "user_services", true)
	wait.Within(t, "grants as shop beside its accepted service", timeout, opens)
}
