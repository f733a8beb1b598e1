//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// A restore loses carol's revision while db1, which has it, is silent. dave signs that number again despite the warning.
func TestHostRecoversFromPolicyForkCausedByRestore(t *testing.T) {
	parallel(t)
	r := newGuideReader(t, labtest.Up(t, "--brokers", "1", "--hosts", "1"))
	r.addSecondSteward(t)
	r.sh(t, "desk", "install -o dave -m 600 /root/custodians/c1 /root/custodians/c2 /home/dave")
	key := strings.TrimSpace(r.pim(t, "dave", "audit", "keygen", "backup.key").Want(t, 0).Out)

	loseChange := func(t *testing.T, longest string) {
		r.As(t, "dave", "sh", "-ec", "rm -f backup epoch; pim-ssh cluster backup backup --to "+key).Want(t, 0)
		const countRevisions = "ls /var/lib/pim-ssh/host/policy | wc -l"
		before := r.sh(t, "db1", countRevisions)
		r.pim(t, "carol", "policy", "edit", "roles.root.longest="+longest, "--yes").Want(t, 0)
		wait.Within(t, "db1 to get the change", timeout, func() bool { return r.sh(t, "db1", countRevisions) != before })
		r.sh(t, "db1", "systemctl stop pim-uplink.socket pim-uplink.service")
		r.sh(t, "b1", "systemctl stop pim-brokerd && pim-brokerd quarantine")
	}
	restore := func(t *testing.T) {
		r.pim(t, "dave", "cluster", "restore", "backup", "--identity", "backup.key", "--custodian", "c1", "--custodian", "c2",
			"--why", "lost", "--yes", "--out", "epoch").Want(t, 0)
		r.carry(t, "epoch", "b1#")
		r.sh(t, "b1", "pim-brokerd restore /root/epoch && systemctl start pim-brokerd")
	}
	awaitHostDoctor := func(t *testing.T, words ...string) {
		r.sh(t, "db1", "systemctl start pim-uplink.socket")
		var got labtest.Result
		wait.Poll(timeout, func() bool {
			got = r.Exec(t, "db1", "pim-hostd", "doctor")
			return strings.Contains(got.Out, "forked")
		})
		t.Log(got.Out)
		wantWords(t, strings.Join(strings.Fields(got.Want(t, 1).Out), " "), words...)
	}

	runStep(t, "with the old keys, db1 stops until it joins again", func(t *testing.T) {
		loseChange(t, "2h")
		restore(t)
		signed := r.pim(t, "dave", "policy", "renew", "--yes").Want(t, 0)
		wantWords(t, signed.Err, "would then refuse all grants: db1", "first ask carol")
		awaitHostDoctor(t, "the policy has forked", "pim-hostd resolve-fork HASH")
		r.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh doctor", shows: []string{"Policy fork: all grants are refused on db1"}})

		wantSaid(t, r.Exec(t, "db1", "pim-hostd", "resolve-fork", strings.TrimSpace(signed.Out)).Want(t, 1), "pim-hostd join CODE --replace")
		r.follow(t, readGuide(t, "operate/start-afresh.md").section(t, "A new machine-id"))
		r.grant(t, "alice", "root@db1", "10m", "bob", "gwen")
		r.awaitLoginTo(t, "alice", "root@db1")
	})

	runStep(t, "carol's computer leaves its branch", func(t *testing.T) {
		r.pim(t, "dave", "policy", "chain", "--out", "chain").Want(t, 0)
		r.carry(t, "chain", "carol$")
		r.As(t, "carol", "sh", "-ec", `eval "$(pim-ssh doctor | grep 'rm -f')"; pim-ssh login chain --no-sso`).Want(t, 0)
		if doctor := r.pim(t, "carol", "doctor").Want(t, 0); strings.Contains(doctor.Out+doctor.Err, "fork") {
			t.Errorf("doctor still names a fork: %v", doctor)
		}
	})

	// cmd/pim-ssh/test/scripts/testdata/cluster/cluster-second-restore-resolves-policy-fork.txtar follows the way out.
	runStep(t, "with new keys, db1 names the fork", func(t *testing.T) {
		loseChange(t, "3h")
		entry := r.sh(t, "b1", "rm -r /var/lib/pim-ssh/broker; pim-brokerd init --name b1 --address b1:7443 | grep '{address'")
		r.printed["b1"] = strings.TrimSpace(entry)
		r.give(t, "dave$", "new.yaml", []byte(r.pastePrinted(r.pim(t, "dave", "policy", "show").Want(t, 0).Out)))
		r.As(t, "dave", "sh", "-ec", "pim-ssh policy sign new.yaml --out new; pim-ssh login new --no-sso").Want(t, 0)
		restore(t)
		awaitHostDoctor(t, "the policy has forked", "restore the brokers again")
	})
}
