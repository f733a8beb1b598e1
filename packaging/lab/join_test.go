//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const joinPolicy = `stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [dave]
people:
  dave: {keys: [%q]}
roles:
  root: {hosts: any, accounts: [root], eligible: [dave], approvals: none, plain_key: true, longest: 1h}
%s`

// TestFreshHostsEnrolWithJoinCodes runs pim-hostd join on machines that have only the package.
func TestFreshHostsEnrolWithJoinCodes(t *testing.T) {
	parallel(t)
	debs := packages(t)
	s := &newDeployment{fullLab: fullLab{labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "3")}}
	s.installPackages(t, debs)
	dave := func(script string) string {
		t.Helper()
		return strings.TrimSpace(s.As(t, "dave", "sh", "-ec", script).Want(t, 0).Out)
	}
	root := func(machine, script string, code int, says ...string) {
		t.Helper()
		got := s.Exec(t, machine, "sh", "-ec", script).Want(t, code)
		for _, words := range says {
			if !strings.Contains(got.Out+got.Err, words) {
				t.Errorf("%s did not say %q:\n%s%s", machine, words, got.Out, got.Err)
			}
		}
	}
	wantRoot := func(host string) {
		t.Helper()
		dave("pim-ssh request root@" + host + " --why joined")
		s.ssh(t, "dave", "root@"+host, "true").Want(t, 0)
	}
	s.Put(t, "desk", "/srv/policy.yaml", 0o644, fmt.Appendf(nil, joinPolicy, dave("cat .ssh/id_ed25519.pub"),
		s.Exec(t, "b1", "pim-brokerd", "init", "--name", "b1", "--address", "b1:7443").Want(t, 0).Out))
	dave("cp /srv/policy.yaml .; pim-ssh policy sign policy.yaml --first --yes --out chain")
	s.Put(t, "b1", "/root/chain", 0o644, s.Get(t, "desk", "/home/dave/chain"))
	root("b1", "pim-brokerd bootstrap /root/chain --start", 0)
	join := dave("pim-ssh login --no-sso chain --setup >&2; pim-ssh host add db1")

	// A machine that cannot enforce does not use up the line.
	root("db1", "echo 'NoSuchKeyword yes' >/etc/ssh/sshd_config.d/broken.conf; "+join+" --enforce", 1, "nothing was changed")
	root("db1", "rm /etc/ssh/sshd_config.d/broken.conf; test ! -e /etc/pim-ssh/host.yaml", 0)

	// It is killed once it has saved its token. Without a custodian, it then only observes.
	root("db1", join+" & until test -e /var/lib/pim-ssh/host/enrolment.json || ! kill -0 $!; do :; done; kill -9 $! || true", 0)
	root("db1", join+" --enforce", 1, "no break-glass custodian")
	root("db1", join+" --json", 0, `"mode":"observing","next":"ssh root@db1"`)
	root("web1", join, 1, "already used by another machine")

	dave(`for c in c1 c2; do ssh-keygen -q -t ed25519 -N '' -f $c; done
		echo "breakglass: {needed: 2, custodians: {c1: '$(cat c1.pub)', c2: '$(cat c2.pub)'}}" >>policy.yaml
		pim-ssh policy propose policy.yaml --yes --allow-unreadable`)
	wait.Within(t, "db1 to enforce", time.Minute, func() bool { return s.Exec(t, "db1", "sh", "-c", join+" --enforce").Code == 0 })
	root("db1", join+" --json", 0, `"mode":"enforcing"`)
	wantRoot("db1")

	// One line for the others, as Ansible passes it. The timer must not enforce where join was told to observe.
	line := strings.Fields(dave("pim-ssh host add --pool app --network 10.77.0.0/24 --label tier=web --yes"))[2]
	root("web1", "echo "+line+" | pim-hostd join - --enforce", 0, "ssh root@app-web1")
	root("h3", "echo "+line+" | pim-hostd join -; systemctl start pim-hostd-pool.service; pim-hostd join "+line+" --json", 0,
		`"mode":"observing"`)
	root("db1", "pim-hostd join "+line, 1, "not a host of this join code's pool")
	wantRoot("app-web1")

	// A new key replaces the old one without a new host.
	line = strings.Fields(dave("pim-ssh host add --pool app --new-key --yes"))[2]
	root("web1", "pim-hostd join "+line+" --json; systemctl is-enabled pim-hostd-pool.timer", 0, `"mode":"enforcing"`)
	s.ssh(t, "dave", "root@app-web1", "true").Want(t, 0)
}
