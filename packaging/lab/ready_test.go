//go:build lab && slow

package lab

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// probeRole is policy YAML for the role probe, which needs no approval and gives a login and sudo on every host.
const probeRole = `
roles:
  probe:
    hosts: any
    accounts: [postgres]
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [alice, erin]
    approvals: none
    plain_key: true
    longest: 1h
`

// breakage is one way to break a host. setup and back are shell snippets, as in the type bypass.
type breakage struct {
	sentence    string
	setup, back string
	cause       string // the id of the cause in `host list`, or "observing", or "" if grants still work
	warning     string // if cause is empty: the id of a finding that `host show` must list
	deaf        bool   // the host does not receive new grants
	late        bool   // the host notices the problem only when it opens a grant
	cut         bool   // the host is cut off from its broker
}

const (
	agentUnits   = " pim-hostd.socket pim-hostd.service"
	hostAgentDir = "/var/lib/pim-ssh/host"
	agentPID     = "$(systemctl show -P MainPID pim-hostd)"
	restartAgent = "\nsystemctl reset-failed" + agentUnits + "; systemctl restart" + agentUnits
)

// breakagesOfTheAgent are the breakages that no check of configuration files can find.
var breakagesOfTheAgent = []breakage{
	{sentence: "it only observes", setup: "pim-hostd observe", back: "pim-hostd enforce", cause: "observing"},
	{sentence: "the agent is stopped", setup: "systemctl stop" + agentUnits, back: restartAgent, cause: "silent",
		deaf: true},
	{sentence: "the agent hangs", setup: "freeze", cause: "silent", deaf: true},
	{sentence: "the broker cannot be reached", cut: true, cause: "silent", deaf: true},
	{sentence: "the spool is read-only", warning: "disk_unwritable",
		setup: "nsenter -t " + agentPID + " -m mount -o bind,ro " + hostAgentDir + " " + hostAgentDir, back: restartAgent},
	{sentence: "its note of the last restore is torn", cause: "granting_stopped",
		setup: "echo torn >" + hostAgentDir + "/epoch.json" + restartAgent,
		back:  "rm " + hostAgentDir + "/epoch.json" + restartAgent},
	{sentence: "the agent cannot write where windows are noted", cause: "grant_not_opened", late: true,
		setup: "nsenter -t " + agentPID + " -m mount -o bind,ro /run/pim-ssh/open /run/pim-ssh/open",
		back:  restartAgent},
	{sentence: "the agent cannot write sudo rules", cause: "grant_not_opened", late: true,
		setup: "nsenter -t " + agentPID + " -m mount -o bind,ro /run/pim-ssh/sudoers.d /run/pim-ssh/sudoers.d",
		back:  restartAgent},
}

// breakagesOfFiles returns breakages of configuration files, taken from testdata/holes and from the table obstacles.
func breakagesOfFiles(t *testing.T) []breakage {
	var all []breakage
	bypasses := readBypasses(t)
	for _, name := range []string{"sshd-without-pam", "sudo-rules-from-elsewhere", "pam-sudo-without-account",
		"pam-no-module", "pam-doas-without-account"} {
		h := bypasses[name]
		b := breakage{sentence: name, setup: h.setup, back: h.back, cause: h.finds}
		if name == "pam-doas-without-account" { // this bypass does not withhold the role probe
			b.cause = ""
		}
		all = append(all, b)
	}
	// Only `make soak` runs the other rows, which take time and differ only in what doctor reads.
	always := []string{"pam_access admits only local logins", "the account has expired", "sshd moved to another port",
		"sshd is stopped"}
	for _, o := range obstacles {
		if o.finds != "" && (soak.On || slices.Contains(always, o.sentence)) {
			all = append(all, breakage{sentence: o.sentence, setup: o.setup, cause: o.finds})
		}
	}
	return all
}

// TestHostReadyStatusMatchesWhetherLoginAndSudoWork breaks two hosts side by side in many ways. After each it compares
// what `host list` and `request` say with what a real login and a real sudo do under a new grant, and mends the host.
func TestHostReadyStatusMatchesWhetherLoginAndSudoWork(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.revise(t, "\nroles:\n", probeRole)
	files := breakagesOfFiles(t)
	if n := len(breakagesOfTheAgent) + len(files); n < 15 {
		t.Fatalf("only %d ways", n)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.Run("db1", func(t *testing.T) { probedHost{s, "db1", "alice"}.breakInTurn(t, breakagesOfTheAgent) })
	}()
	t.Run("web1", func(t *testing.T) { probedHost{s, "web1", "erin"}.breakInTurn(t, files) })
	<-done
	t.Run("a refusal of sudo without a time reaches the record", probedHost{s, "db1", "alice"}.requireTTY)
	t.Run("the doctor names a token that was used before", s.usedToken)
}

// probedHost is a host, and the user who tests whether grants work on it.
type probedHost struct {
	fullLab
	host, user string
}

// readyLine is one line of `pim-ssh host list -o json`.
type readyLine struct {
	Name, Mode      string
	Ready, Granting bool
	Checking        bool
	Count           int `json:"finding_count"`
	Refusals        []hoststate.Finding
}

// works reports whether the line says that a part of the role probe, "logins" or "sudo", works.
func (l readyLine) works(part string) bool {
	return l.Mode == "enforcing" && !slices.ContainsFunc(l.Refusals, func(c hoststate.Finding) bool {
		return c.RefusesRole("probe") && slices.Contains(c.Refuses, part)
	})
}

// shows reports whether the line shows the state that the breakage b should cause.
func (l readyLine) shows(b breakage) bool {
	switch b.cause {
	case "observing":
		return l.Mode == "observing" && !l.Granting
	case "":
		return l.Count > 0 && !l.Ready
	}
	return !l.Granting && !l.Ready && slices.ContainsFunc(l.Refusals, func(c hoststate.Finding) bool {
		return c.ID == b.cause && c.What != "" && c.Next != ""
	})
}

// awaitLine waits until holds is true for the host's line in `host list`, and returns that line.
func (p probedHost) awaitLine(t *testing.T, what string, holds func(readyLine) bool) (line readyLine) {
	t.Helper()
	began := time.Now()
	if !wait.Poll(timeout, func() bool {
		for text := range strings.Lines(p.pim(t, "dave", "host", "list", "-o", "json").Want(t, 0).Out) {
			var one readyLine
			if err := json.Unmarshal([]byte(text), &one); err != nil {
				t.Fatalf("cannot parse the output of host list: %v: %s", err, text)
			}
			if one.Name == p.host {
				line = one
			}
		}
		return holds(line)
	}) {
		t.Fatalf("host list does not say %s: %+v\n%s", what, line, p.pim(t, "dave", "host", "show", p.host).Out)
	}
	t.Logf("%s after %.1f s", what, time.Since(began).Seconds())
	return line
}

func (p probedHost) awaitReady(t *testing.T) readyLine {
	t.Helper()
	return p.awaitLine(t, "ready", func(l readyLine) bool { return l.Ready && l.Granting })
}

// request gets a new grant of the role probe, and returns its id and the command's stderr.
func (p probedHost) request(t *testing.T) (grant, said string) {
	t.Helper()
	got := p.pim(t, p.user, "request", "probe@"+p.host, "--for", "20m", "--why", t.Name(), "-o", "json").Want(t, 0)
	at := strings.Index(got.Out, `"g-`)
	if at < 0 {
		t.Fatalf("no grant in %s", got.Out)
	}
	grant, _, _ = strings.Cut(got.Out[at+1:], `"`)
	return grant, got.Err
}

func (p probedHost) try(t *testing.T, part string) labtest.Result {
	if part == "sudo" {
		return p.ExecAs(t, p.host, p.user, "sudo", "-n", "-u", "postgres", "true")
	}
	return p.ssh(t, p.user, "postgres@"+p.host, "true")
}

// wantAgreement tries a login and sudo under a grant, and checks that each works exactly if the line from `host list`
// says so.
func (p probedHost) wantAgreement(t *testing.T, line readyLine, grant string, deaf bool) {
	t.Helper()
	if !deaf { // wait for the grant, or a refusal would prove nothing
		wait.Within(t, "the grant on "+p.host, timeout, func() bool {
			// If the disk is not writable, the grant proof is stored in /run instead.
			return p.Exec(t, p.host, "sh", "-c", `test -e "$0/dossiers/$1" || test -e /run/pim-ssh/reports-*/file+dossiers+"$1"`,
				hostAgentDir, grant[2:]+".json").Code == 0
		})
	}
	for _, part := range []string{"logins", "sudo"} {
		var got labtest.Result
		if line.works(part) && !wait.Poll(timeout, func() bool { got = p.try(t, part); return got.Code == 0 }) {
			t.Errorf("host list promises %s, which fails: %s\n%+v", part, got.Err, line)
		}
	}
	for _, part := range []string{"logins", "sudo"} {
		if !line.works(part) && p.try(t, part).Code == 0 {
			t.Errorf("host list denies %s, which works: %+v", part, line)
		}
	}
}

// wantOnlyWarning checks that the host has the finding id, and that `host list` still says that logins and sudo work.
func (p probedHost) wantOnlyWarning(t *testing.T, line readyLine, id string) {
	t.Helper()
	if !line.Granting || !line.works("logins") || !line.works("sudo") {
		t.Errorf("host list does not promise that grants work: %+v", line)
	}
	wait.Within(t, id+" in host show", timeout, func() bool {
		return strings.Contains(p.pim(t, "dave", "host", "show", p.host).Want(t, 0).Out, id+": ")
	})
}

// wantWorking waits until the host is shown as ready, and checks that a login and sudo really work.
func (p probedHost) wantWorking(t *testing.T) {
	line := p.awaitReady(t)
	grant, said := p.request(t)
	if strings.Contains(said, "not ready") {
		t.Errorf("request says: %s", said)
	}
	p.wantAgreement(t, line, grant, false)
	p.pim(t, p.user, "cancel", grant, "--no-wait").Want(t, 0)
}

func (p probedHost) breakInTurn(t *testing.T, all []breakage) {
	p.wantWorking(t)
	for _, b := range all {
		if !t.Run(b.sentence, func(t *testing.T) { p.breakAndRepair(t, b) }) {
			return // the host may still be broken
		}
	}
	p.wantWorking(t)
}

func (p probedHost) breakAndRepair(t *testing.T, b breakage) {
	s := &hostLab{Lab: p.Lab}
	h := bypass{setup: b.setup + "\n:", back: b.back}
	s.setUpBypass(t, p.host, h, "").Want(t, 0)
	if b.cut {
		p.CutTo(t, p.host, "b1")
		p.CutTo(t, "b1", p.host)
	}
	var grant, said string
	if b.late {
		grant, _ = p.request(t)
	}
	line := p.awaitLine(t, fmt.Sprintf("%q", b.cause), func(l readyLine) bool { return l.shows(b) })
	if !b.late {
		grant, said = p.request(t)
		warned := strings.Contains(said, p.host+" is not ready") || strings.Contains(said, "grants have no effect on")
		if warned == (line.works("logins") && line.works("sudo")) {
			t.Errorf("host list says %+v, and request: %s", line, said)
		}
	}
	if b.warning != "" {
		p.wantOnlyWarning(t, line, b.warning)
		if strings.Contains(said, "ask an operator") {
			t.Errorf("request warns of a finding that refuses nothing: %s", said)
		}
	}
	p.wantAgreement(t, line, grant, b.deaf)
	p.pim(t, p.user, "cancel", grant, "--no-wait").Want(t, 0)
	if b.cut {
		p.Heal(t, p.host)
		p.Heal(t, "b1")
		p.try(t, "sudo") // this makes the host reconnect at once
	}
	s.removeBypass(t, p.host, h)
	if strings.Contains(b.setup, "systemctl") && strings.Contains(b.setup, " ssh") {
		s.root(t, p.host, restartSSHD).Want(t, 0)
	}
	p.awaitReady(t)
}

// requireTTY checks that a refusal because of requiretty, which sudo logs without a time, reaches the audit log. It
// also checks the alerts that the earlier breakages raised.
func (p probedHost) requireTTY(t *testing.T) {
	s := &hostLab{Lab: p.Lab}
	h := bypass{setup: added(sudoersOwn, "Defaults requiretty")}
	grant, _ := p.request(t)
	p.awaitSuccess(t, p.host, p.user, "sudo -n -u postgres true")
	s.setUpBypass(t, p.host, h, "").Want(t, 0)
	p.try(t, "sudo").Refused(t)
	wait.Within(t, "the refusal in the record", timeout, func() bool {
		for _, e := range p.log(t) {
			if payload := string(e.Proof.Payload); strings.Contains(payload, `"refused"`) &&
				strings.Contains(payload, "tty") && strings.Contains(payload, grant) {
				return true
			}
		}
		return false
	})
	s.removeBypass(t, p.host, h)
	alerts := p.pim(t, "dave", "alerts", "-o", "json").Out
	// web1 had used up its quota of reports when its sshd stopped, and there must be an alert even so.
	for _, want := range []string{"host_observing", "sshd_without_pam", "sshd_not_listening"} {
		if !strings.Contains(alerts, want) {
			t.Errorf("no alert has %s:\n%s", want, alerts)
		}
	}
	if strings.Contains(alerts, "reports_missing") {
		t.Errorf("reports are said to be missing:\n%s", alerts)
	}
}

// usedToken tries to enrol web1 again with the token that db1 already used. It checks that doctor explains the refusal,
// and that a new token works.
func (s fullLab) usedToken(t *testing.T) {
	enrol := func(first, token string) {
		s.Put(t, "web1", "/root/token", 0o600, s.Get(t, "desk", "/home/dave/"+token))
		s.Exec(t, "web1", "sh", "-ec", first+"pim-hostd enrol /root/token"+restartAgent).Want(t, 0)
	}
	enrol("systemctl stop"+agentUnits+"; rm -r "+hostAgentDir+"; ", "db1.token") // as if it were a new machine
	var said string
	wait.Within(t, "the doctor to name the refusal", timeout, func() bool {
		said = s.Exec(t, "web1", "pim-hostd", "doctor", "--rest").Out
		return strings.Contains(said, "brokers_refuse")
	})
	if !strings.Contains(said, "token") || !strings.Contains(said, "db1") || strings.Contains(said, "the network") ||
		strings.Contains(said, "rm -r") {
		t.Errorf("the doctor says\n%s", said)
	}
	s.pim(t, "dave", "host", "token", "web2", "--label", "tier=web", "--address", "10.77.0.22", "--out",
		"web2.token").Want(t, 0)
	enrol("", "web2.token")
	probedHost{s, "web2", "erin"}.awaitReady(t)
}
