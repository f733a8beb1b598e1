//go:build lab && (medium || slow)

package lab

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// month simulates a month of the team's work. The clock is not changed, so grants are cancelled instead of expiring.
type month struct {
	team
	widening  map[string]string // by number of each revision that widened access: the step that signed it
	emergency string            // the id of the emergency grant
}

// live runs all steps of the month. It types each command of the guide's section in the step that needs it.
func (m *month) live(t *testing.T, _ func()) {
	messagesBefore := len(m.chat(t))
	commands := m.page.section(t, "Contractors, leavers and emergencies").commands
	if len(commands) != 4 {
		t.Fatalf("the section has %d commands, and this test types 4", len(commands))
	}

	runStep(t, "three joiners", m.addJoiners)
	runStep(t, "a contractor", func(t *testing.T) { m.addContractor(t, commands[0]) })
	runStep(t, "a new VM", m.addVM)
	runStep(t, "a second laptop", m.addLaptop)
	runStep(t, "five edits of roles", m.editRoles)
	runStep(t, "a deploy by key", m.deploy)
	runStep(t, "Ansible", m.runAnsible)
	runStep(t, "a detached tmux", m.detachTmux)
	runStep(t, "a cancelled extension", m.cancelExtension)
	runStep(t, "ten single commands", m.runCommands)
	runStep(t, "a rebuilt VM", m.rebuildVM)
	runStep(t, "a leaver", func(t *testing.T) { m.removeLeaver(t, commands[1]) })
	runStep(t, "an emergency", func(t *testing.T) { m.handleEmergency(t, commands[2], commands[3]) })
	m.sh(t, "db1", "systemctl start pim-ssh-backup")
	m.countAlerts(t, messagesBefore)
	m.wantVerified(t)
}

// addUser has admin run `pim-ssh user add` with a user's key and the extra flags, and then has the user log in.
func (m *month) addUser(t *testing.T, admin, user, flags string) {
	m.give(t, admin+"$", user+".keys", []byte(m.publicKey(t, user)))
	m.enter(t, admin+"$", "pim-ssh user add "+user+" --keys "+user+".keys "+flags, "pim-ssh login 9f3b27…@203.0.113.5:7443")
	m.widens(t)
	m.enter(t, user+"$", "pim-ssh login 9f3b27…@203.0.113.5:7443")
}

func (m *month) addJoiners(t *testing.T) {
	m.addUser(t, "dave", "carol", "--group team --admin")
	m.addUser(t, "carol", "erin", "--group team")
	m.addUser(t, "dave", "frank", "--group team")
	m.endGrant(t, "erin", m.useRole(t, "erin", "staging", "web1"))
	m.pim(t, "erin", "request", "staging@db1", "--why", "not staging").Refused(t)
}

func (m *month) addContractor(t *testing.T, add guideCommand) {
	m.give(t, "dave$", "gwen.keys", []byte(m.publicKey(t, "gwen")))
	add.shows = []string{"pim-ssh login 9f3b27…@203.0.113.5:7443"}
	m.typeCommand(t, add)
	m.widens(t)
	m.enter(t, "gwen$", add.shows[0])
	m.endGrant(t, "gwen", m.useRole(t, "gwen", "staging", "web1"))
	m.pim(t, "gwen", "request", "ops@db1", "--why", "not her role").Refused(t)
}

// enrolWeb2 has carol follow step 2 on a new VM, on which the shared key then stops working.
func (m *month) enrolWeb2(t *testing.T) {
	m.prepareVM(t, web2Machine)
	const withOldKey = "ssh -F none -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null admin@web2 sudo -n true"
	m.As(t, "mallory", "sh", "-c", withOldKey).Want(t, 0)
	m.instead = strings.NewReplacer("dave", "carol", "web1#", web2Machine+"#", "web1", "web2")
	m.follow(t, m.page.section(t, "2. Add your hosts"))
	m.instead = strings.NewReplacer()
	m.AwaitSSHD(t, web2Machine)
	wantWords(t, m.As(t, "mallory", "sh", "-c", withOldKey).Want(t, 255).Err, "Permission denied")
	m.endGrant(t, "erin", m.useRole(t, "erin", "staging", "web2"))
}

func (m *month) addVM(t *testing.T) {
	m.enrolWeb2(t)
	m.pim(t, "gwen", "request", "staging@web2", "--why", "not her host").Refused(t)
}

func (m *month) rebuildVM(t *testing.T) {
	m.awaitScans(t, web2Machine)
	m.KillMachine(t, web2Machine)
	m.enter(t, "carol$", "pim-ssh host remove web2 --why rebuilt")
	m.enrolWeb2(t)
}

// newComputer creates an account on the desk that has only an SSH key. It returns a function that runs a script there.
func (m *month) newComputer(t *testing.T, account string) func(script string) {
	m.sh(t, "desk", "useradd -m -s /bin/bash "+account)
	run := func(script string) {
		t.Helper()
		m.ExecAs(t, "desk", account, "sh", "-ec", script).Want(t, 0)
	}
	run("mkdir -m 700 .ssh; ssh-keygen -q -t ecdsa -b 384 -N '' -f .ssh/id_ed25519")
	m.give(t, "dave$", account+".keys", []byte(m.publicKey(t, account)))
	return run
}

func (m *month) loginCommand() string {
	return "pim-ssh login " + m.values["9f3b27…"] + "@" + publicAddress + ":7443 --yes --setup"
}

func (m *month) addLaptop(t *testing.T) {
	onLaptop := m.newComputer(t, "laptop")
	m.enter(t, "dave$", "pim-ssh user add erin --keys laptop.keys", "pim-ssh login 9f3b27…@203.0.113.5:7443")
	m.widens(t)
	onLaptop(m.loginCommand() + "; pim-ssh request ops@web2 --why 'my other laptop'; ssh -o BatchMode=yes ops@web2 true; pim-ssh cancel --yes --wait 1m")
}

func (m *month) editRoles(t *testing.T) {
	const commands = "[/usr/bin/systemctl restart atd, /usr/bin/systemctl restart cron, /usr/bin/systemctl restart nginx]"
	for _, edit := range []struct {
		admin, setting string
		widens         bool
	}{
		{"dave", "roles.staging.longest=4h", false},
		{"carol", "roles.root.default=30m", false},
		{"dave", "roles.emergency.reason={least: 10}", false},
		{"carol", "roles.ops.sudo=[{as: root, commands: " + commands + "}]", true},
		{"dave", "roles.root.longest=6h", true},
	} {
		m.enter(t, edit.admin+"$", "pim-ssh policy edit '"+edit.setting+"'")
		if edit.widens {
			m.widens(t)
		}
	}
}

// deploy has a job with its own key copy a release and restart a service.
func (m *month) deploy(t *testing.T) {
	onRunner := m.newComputer(t, "ci")
	m.enter(t, "dave$", "pim-ssh user add ci --keys ci.keys --role ops", "pim-ssh login 9f3b27…@203.0.113.5:7443")
	m.widens(t)
	onRunner(m.loginCommand() + `; echo 2 >release
		grant=$(pim-ssh request ops@web1,web2 --why "deploy release 2" --quiet | head -1)
		for host in web1 web2; do
			rsync release ops@$host:
			ssh ops@$host sudo systemctl restart atd
		done
		pim-ssh cancel $grant --wait 1m`)
	m.sh(t, web2Machine, "grep -x 2 /home/ops/release")
}

func (m *month) removeLeaver(t *testing.T, remove guideCommand) {
	m.useRole(t, "bob", "staging", "web1")
	m.grant(t, "erin", "root@db1", "1h", "bob")
	m.awaitLogin(t, "erin", "root@db1")
	m.typeCommand(t, remove)
	m.typeCommand(t, guideCommand{prompt: "bob$", line: "ssh -o BatchMode=yes root@web1 true", fails: true})
	wait.Within(t, "the end of the grant that bob approved", time.Minute, func() bool { return m.ssh(t, "erin", "root@db1", "true").Code != 0 })
}

// detachTmux leaves a gap in a recording, whose alert dave acknowledges.
func (m *month) detachTmux(t *testing.T) {
	grant := m.useRole(t, "erin", "staging", "web1")
	m.ssh(t, "erin", "root@web1", "tmux new -d sleep 600").Want(t, 0)
	var gap []string
	wait.Within(t, "the alert about the gap", time.Minute, func() bool {
		gap = regexp.MustCompile(`"id":"([^"]+)"[^\n]*"rule":"recording_gap"`).FindStringSubmatch(m.pim(t, "dave", "alerts", "--json").Out)
		return gap != nil
	})
	m.endGrant(t, "erin", grant)
	m.pim(t, "dave", "alerts", "ack", gap[1], "--why", "erin's tmux", "--yes").Want(t, 0)
}

// cancelExtension ends a recorded session after it has passed to its grant's extension.
func (m *month) cancelExtension(t *testing.T) {
	request := func(args ...string) string {
		return grantOf(regexp.MustCompile(`[a-z2-7]{26}`).FindString(m.pim(t, "frank", append(args, "--why", "a long job", "--quiet")...).Want(t, 0).Out))
	}
	first := request("request", "staging@web1", "--for", "30s")
	extension := request("extend", first, "--for", "10m")
	m.awaitLogin(t, "frank", "root@web1")
	shell := m.Begin(t, "frank", "ssh", "root@web1")
	shell.Expect(t, ":~#", time.Minute)
	wait.Within(t, "the first grant to expire", 2*time.Minute, func() bool {
		return strings.Contains(m.Journal(t, "web1", "pim-hostd"), "its sessions continue under the extension")
	})
	m.endGrant(t, "frank", extension)
	shell.Wait(t, time.Minute)
}

func (m *month) runCommands(t *testing.T) {
	for n := range 10 {
		user := []string{"bob", "carol", "dave", "erin", "frank"}[n%5]
		m.pim(t, user, "run", "ops@web1", "--role", "ops", "--why", "disk check", "--", fmt.Sprint("df -h / | head -", n+1)).Want(t, 0)
	}
}

// wantVerified checks that the month's ordinary work has left nothing incomplete, and that the report shows tmux's gap.
func (m *month) wantVerified(t *testing.T) {
	for _, open := range lists.SortedSet(regexp.MustCompile(`g-[a-z2-7]{26}`).FindAllString(m.pim(t, "dave", "access", "list", "--json").Out, -1)) {
		m.pim(t, "dave", "revoke", open, "--why", "it would have expired", "--wait", "1m").Want(t, 0)
	}
	var got labtest.Result
	if !wait.Poll(2*time.Minute, func() bool {
		got = m.As(t, "dave", "sh", "-ec", `pim-ssh audit grants --since 1d --require-complete
			pim-ssh audit report --since 1d --require-complete --out month.html; cat month.html`)
		return got.Code == 0
	}) {
		t.Fatalf("the month is not verified:\n%s", got.Err)
	}
	wantWords(t, got.Out, `id="not-recorded">1<`, `id="single-commands">10<`, `id="emergencies">1<`)
}
