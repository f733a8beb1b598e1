//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// growInTwelveCommands checks that at most twelve commands take the quickstart's deployment to three brokers,
// custodians, MFA and a second steward. It types only commands that pim-ssh doctor or another command printed, with
// their placeholders filled in.
func (d *newDeployment) growInTwelveCommands(t *testing.T) {
	d.addSecondUser(t)
	d.plugInSecurityKeys(t)
	session := d.Begin(t, "bob", "ssh", "-t", "root@db1", "echo logged in as $(id -un); exec cat")
	session.Expect(t, "logged in as root", time.Minute)

	d.typed = nil
	doctor := d.start(t, "dave$", "pim-ssh doctor --verbose").finish(t)
	advice := func(beginning, word string, values ...string) string {
		command := doctor.next(t, beginning)
		for _, value := range values {
			command = strings.Replace(command, word, value, 1)
		}
		return command
	}
	var lines []string
	for _, broker := range []string{"b2", "b3"} {
		setup := d.start(t, broker+"#", advice("pim-brokerd setup", "HOST", broker)).finish(t)
		lines = append(lines, setup.await(t, `pim1\.broker\.\S+`))
	}
	d.start(t, "dave$", advice("pim-ssh cluster add", "CODE", lines...)).finish(t)
	custodians := []string{"c1", "c2", "c3"}
	for _, name := range custodians {
		d.start(t, "mallory$", advice("pim-ssh breakglass keygen", "NAME", name)).finish(t)
		d.Put(t, "desk", "/home/dave/"+name+".pub", 0o644, d.Get(t, "desk", "/home/mallory/"+name+".pub"))
	}
	d.start(t, "dave$", advice("pim-ssh breakglass custodians", "NAME", custodians...)).finish(t)
	d.start(t, "dave$", advice("pim-ssh policy require-mfa", "")).finish(t)
	adding := d.start(t, "dave$", advice("pim-ssh user add NAME", "NAME", "bob"))
	login := d.start(t, "bob$", adding.next(t, "pim-ssh login "))
	login.await(t, "waiting for dave")
	adding.finish(t)
	login.finish(t)
	_, inPlace, _ := strings.Cut(d.start(t, "dave$", "pim-ssh doctor --verbose").finish(t).Output(), "In place:")
	if len(d.typed) > 12 {
		t.Errorf("it took %d commands: %q", len(d.typed), d.typed)
	}
	for _, claim := range []string{"Brokers: 3 of 3", "Custodians: any 2 of 3", "MFA: ", "Stewards: any 1 of bob,dave"} {
		if !strings.Contains(inPlace, claim) {
			t.Errorf("doctor does not say %q", claim)
		}
	}

	d.wantGrownDeploymentWorks(t)
	session.Type(t, "still here")
	session.Expect(t, "still here\r\nstill here", time.Minute)
	session.Type(t, "\x04")
	session.Wait(t, time.Minute).Want(t, 0)
}

// wantGrownDeploymentWorks checks that the features which doctor lists as in place really work.
func (d *newDeployment) wantGrownDeploymentWorks(t *testing.T) {
	t.Helper()
	d.As(t, "dave", "sh", "-ec", "pim-ssh policy status; grep '^# Stewards sign' ~/.config/pim-ssh/policy.yaml").Want(t, 0)

	// Add a notification destination on each broker's own loopback address, where nothing listens.
	for _, broker := range []string{"b1", "b2", "b3"} {
		d.Exec(t, broker, "sh", "-c", "echo generic+http://127.0.0.1:8080/ | pim-brokerd add-notify chat -").Want(t, 0)
	}
	wait.Within(t, "the leader to use the destination's credential", 2*time.Minute, func() bool {
		return strings.Contains(d.pim(t, "dave", "alerts", "notify", "test").Out, "connection refused")
	})
	if said := d.pim(t, "dave", "doctor").Want(t, 0).Out; !strings.Contains(said, "Notifications: sending to chat fails") {
		t.Errorf("doctor says:\n%s", said)
	}

	d.Kill(t, "b1")
	wait.Within(t, "b2 and b3 to answer", time.Minute, func() bool {
		return strings.Contains(d.pim(t, "dave", "doctor").Out, "Brokers: 2 brokers of 3")
	})
	d.As(t, "bob", "sh", "-c", "pim-ssh policy renew --yes --key ~/.ssh/id_ed25519").Refused(t)
	d.start(t, "bob$", "pim-ssh policy renew").finish(t)
	ssh := d.start(t, "dave$", "pim-ssh request root@db1 --why 'without b1' && ssh root@db1")
	d.start(t, "bob$", "pim-ssh approve "+ssh.await(t, `r-[a-z2-7]{5,}`)).finish(t)
	ssh.wantRoot(t)
	d.Start(t, "b1")

	d.Exec(t, "desk", "install", "-o", "dave", "-m", "600", "-t", "/home/dave", "/home/mallory/c1", "/home/mallory/c3").Want(t, 0)
	breakglass := d.start(t, "dave$", "pim-ssh breakglass open db1 --key c1 --key c3")
	breakglass.await(t, `breakglass@db1:\S+\$`)
	breakglass.Type(t, "exec sudo -i")
	breakglass.wantRoot(t)
}

// growToProduction adds the users and roles of the guides, with recordings, and then follows the rest of doctor's advice.
// It leaves out SSO, because this lab has no identity provider.
func (r *runbooks) growToProduction(t *testing.T) {
	r.awaitBrokers(t)
	r.typeAs(t, "dave", "mv ~/.config/pim-ssh/policy.yaml .")
	r.addUsers(t, "carol", "frank", "alice", "erin")
	r.typeAs(t, "dave", "pim-ssh host label db1 tier=db")

	recipient := regexp.MustCompile(examples["age1…"]).FindString(r.typeAs(t, "frank", "pim-ssh audit keygen recordings.key"))
	changes := strings.NewReplacer("threshold: 2", "threshold: 1", "    longest:", "    record: true\n    longest:")
	r.edit = func(policy string) string {
		return changes.Replace(withProductionRoles(t, policy)) + "recordings: {recipients: [" + recipient + "], keep: 400d}\n"
	}
	r.typeCommand(t, guideCommand{prompt: "dave$", line: "$EDITOR policy.yaml && pim-ssh policy propose"})

	advice := r.typeAs(t, "dave", "pim-ssh doctor --verbose")
	for _, command := range []string{"pim-ssh breakglass kit", "pim-ssh policy edit stewards.threshold=2", "pim-ssh policy add-admin-roles"} {
		if !strings.Contains(advice, command) {
			t.Errorf("doctor does not advise %s", command)
		}
		r.typeAs(t, "dave", command)
	}
	r.typeAs(t, "carol", "pim-ssh policy approve")
	r.wantGrantWorks(t, "alice")
}

// wantDoctorSatisfied checks that doctor now lists everything that it advised as in place.
func (r *runbooks) wantDoctorSatisfied(t *testing.T) {
	_, inPlace, _ := strings.Cut(r.typeAs(t, "dave", "pim-ssh doctor --verbose"), "In place:")
	for _, claim := range []string{"Brokers: 3 of 3", "Custodians: any 2 of 3", "MFA: ", "Stewards: any 2 of", "Admin roles: ", "Backups: "} {
		if !strings.Contains(inPlace, claim) {
			t.Errorf("doctor does not say %q", claim)
		}
	}
}
