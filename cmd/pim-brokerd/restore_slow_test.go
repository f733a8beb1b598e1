//go:build slow

package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// TestBackupTakenUnderLoadRestoresWipedCluster backs up while people write, kills and wipes all three, and restores.
func TestBackupTakenUnderLoadRestoresWipedCluster(t *testing.T) {
	r := newTestCluster(t)
	dave := r.joinedUser("dave")
	frank := r.joinedUser("frank")
	secret, public := dave.ageKey()
	writing, stop := r.startWriters()
	defer stop()
	r.waitFor("some writes", func() bool { return len(r.log("b1")) > 20 })
	var said string
	r.waitFor("a write that is acknowledged during a backup", func() bool {
		r.must(os.RemoveAll(dave.file("backup")))
		begun := time.Now()
		said = dave.mustRun(0, "cluster", "backup", "backup", "--to", public)
		return writing.after(begun) != 0
	})
	stop()
	revoked := r.newRequest("erin") // granted and revoked after the backup, which holds neither
	answer, err := r.submit(r.as("erin"), revoked)
	r.must(err)
	_, err = r.submit(r.as("dave"), r.deployment.Sign(statement.End{Head: r.deployment.Head(statement.KindEnd, "dave"),
		Grant: string(*answer.Grant), How: statement.Revoke}, "dave"))
	r.must(err)
	r.waitFor("the record shows it", func() bool {
		return strings.Contains(frank.mustRun(0, "audit", "list"), "GrantRevoked")
	})
	frank.mustRun(0, "audit", "verify") // it keeps the checkpoints that frank has seen
	before := r.state("b1")
	t.Log(said)
	for _, name := range r.names {
		r.wipe(name)
	}

	restore := []string{"cluster", "restore", "backup", "--identity", secret, "--why", "fire in the machine room",
		"--yes", "--out", "epoch"}
	seen := frank.file("state/pim-ssh/checkpoints/b1") + "," + frank.file("state/pim-ssh/checkpoints/b2") + "," +
		frank.file("state/pim-ssh/checkpoints/b3")
	if said := dave.mustRun(7, append(restore, "--seen", seen)...); !strings.Contains(said, "including revocations") ||
		!strings.Contains(said, "--despite") {
		t.Errorf("an older head: %s", said)
	}
	t.Log(dave.mustRun(0, append(restore, "--seen", seen, "--despite", "no newer backup is left")...))
	r.restoreAll(dave.file("epoch"), r.names...)
	after := r.state("b1")
	if after.Epoch().Number != 1 || after.Index() >= before.Index() {
		t.Errorf("epoch %+v, %d events of %d", after.Epoch(), after.Index(), before.Index())
	}
	for _, kept := range writing.writes {
		if one, ok := after.Request(kept.answer.Request); ok &&
			(one.State == broker.StatePending || (one.Grant != nil && one.Grant.Ended == nil)) {
			t.Errorf("%s is open in the new epoch", one.ID)
		}
	}
	if _, err := r.submit(r.as("erin"), revoked); broker.KindOf(err) != broker.Denied {
		t.Errorf("the revoked request, sent again: %v", err)
	}
	if _, err := r.submit(r.as("erin"), r.requestAfterEpoch("erin", after.Epoch())); err != nil {
		t.Errorf("a new one: %v", err)
	}
	r.waitFor("every broker publishes", func() bool {
		_, _, code := frank.run("audit", "verify")
		return code == 0
	})
	if said := frank.mustRun(0, "audit", "verify"); !strings.Contains(said, "restore 1, at event") ||
		!strings.Contains(said, "no newer backup is left") {
		t.Errorf("the auditor, who has seen more, hears %s", said)
	}
	r.checkSeenKept(frank)
}

// checkSeenKept checks that frank has saved separate checkpoints for the epoch after the restore. He needs them to
// notice a broker that drops events later.
func (r *testCluster) checkSeenKept(frank *cliUser) {
	r.t.Helper()
	names := []string{"b1.1", "b2.1", "b3.1"}
	for _, name := range names {
		if _, err := os.Stat(frank.file("state/pim-ssh/checkpoints/" + name)); err != nil {
			r.t.Errorf("what frank saw in the new epoch is not kept apart: %v", err)
		}
	}
}
