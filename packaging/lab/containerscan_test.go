//go:build lab && platforms

package lab

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// Each deploy builds an image with a new setuid program, and replaces the running container.
func TestDeployingContainersUnderAGrantRaisesNoAlert(t *testing.T) {
	parallel(t)
	s := newContainerHost(t)
	const role = "{hosts: any, accounts: [root], eligible: [alice], approvals: {count: 1, from: [bob]}, longest: 1h"
	s.revise(t, "\nroles:\n", "\nroles:\n  deploy: "+role+", expect_changes: true}\n  plain: "+role+"}\n")
	before := s.summariseHost(t, "plain")

	for release := range 22 {
		role := "deploy"
		if release >= 20 {
			role = "plain"
		}
		grant := s.grant(t, "alice", role+"@db1", "1h", "bob")
		deploy := fmt.Sprintf("cd /srv/shop && RELEASE=%d docker compose up -d --build --wait >&2 && docker compose exec -T worker cat /release", release)
		wantWords(t, s.ssh(t, "alice", "root@db1", deploy).Want(t, 0).Out, strconv.Itoa(release))
		s.pim(t, "alice", "cancel", grant, "--wait", "1m").Want(t, 0)
		s.awaitLeftoverScan(t, grant)
		s.wantChanges(t, grant)
	}

	after := s.summariseHost(t, "plain")
	if raised := onlyIn(after.alerts, before.alerts); len(raised) > 0 || after.checkCode != 0 {
		t.Errorf("audit standing --check exits with %d, and these alerts are new:\n%s", after.checkCode, strings.Join(raised, "\n"))
	}
}

func TestScanStillFindsSetuidFilesOnAHostThatRunsContainers(t *testing.T) {
	parallel(t)
	s := newContainerHost(t)
	s.sh(t, "db1", fiftyContainers)
	s.ssh(t, "erin", "erin@db1", "podman import -q /srv/images/debian.tar debian && podman run --rm debian true").Want(t, 0)
	if before := s.summariseHost(t, "recorded"); before.checkCode != 0 {
		t.Fatalf("audit standing --check exits with %d: %q", before.checkCode, before.standing)
	}

	backdoors := []string{"/tmp/sh", "/home/mallory/sh", "/home/erin/.local/share/containers/storage/overlay/sh",
		"/var/lib/containers/storage/volumes/sh"}
	grant := s.grant(t, "alice", "recorded@db1", "1h", "bob")
	s.ssh(t, "alice", "root@db1", "chmod 755 /var/lib/containers/storage/volumes && for to in "+strings.Join(backdoors, " ")+
		"; do install -m 4755 /bin/sh $to; done").Want(t, 0)
	s.pim(t, "alice", "cancel", grant, "--wait", "1m").Want(t, 0)
	s.awaitLeftoverScan(t, grant)

	after := s.summariseHost(t, "recorded")
	s.wantChanges(t, grant, backdoors...)
	wantWords(t, strings.Join(after.standing, "\n"), backdoors...)
	wantWords(t, strings.Join(after.alerts, "\n"), "residue: ", "standing_privilege: ", "/sh")
	if after.checkCode != 1 {
		t.Errorf("audit standing --check exits with %d, want 1", after.checkCode)
	}
}
