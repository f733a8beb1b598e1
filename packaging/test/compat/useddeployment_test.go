//go:build root && slow

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/statement/signtest"
)

// usedDeployment is a deployment with requests in every state.
type usedDeployment struct {
	*deployment
	release    release           // the release that created the deployment
	stems      map[string]string // the STEM of each request r-STEM and its grant g-STEM, by the test's name for it
	phone      *phone            // alice's TOTP authenticator
	backup     string            // the name of the last backup; age is the path of the key that decrypts it
	age        string
	custodians []string // the --custodian flags for signing a restore, once the policy has custodians
	proposal   string   // the hash of a policy revision that needs another signature (from rules 6 on)
}

// newUsedDeployment creates a deployment with a release, and uses it until it holds every kind of data that the release
// can store.
func newUsedDeployment(t *testing.T, r release, b build) *usedDeployment {
	t.Helper()
	l := &usedDeployment{deployment: newDeployment(t, b), release: r, stems: map[string]string{}}
	dave := l.users["dave"]
	for _, name := range brokerNames {
		l.awaitAnswer(b, name)
	}
	if r.rules >= compressingRules {
		l.fillAuditLog(1) // so that the released version writes a compressed bundle
	}
	for name, tier := range map[string]string{"db1": "db", "web1": "web", "gone": "db"} {
		l.enrol(b, name, tier)
	}
	l.restoreOnce(b)
	l.makeRequests(b)
	l.request(b, "removed", "erin", "db-admin@gone", "--for", "1h")
	l.approve(b, "removed", "bob")
	l.awaitOpen("gone", "removed")
	dave.mustRun(b, 0, "host", "remove", "gone", "--why", "its disk was stolen", "--yes")
	l.awaitLog("gone", "removed")
	// Create a token for a host that enrols after the upgrade.
	dave.mustRun(b, 0, "host", "token", "late", "--label", "tier=db", "--out", "late.token")
	l.revise(b)
	if r.rules >= 5 {
		l.useOversight(b)
	}
	waitFor(l.t, "the revision is in the audit log", func() bool {
		text, _, _ := l.users["frank"].run(b, "audit", "list")
		return strings.Contains(text, "policy revision 2")
	})
	if r.rules >= 6 {
		l.useRules6(b)
	}
	if r.rules >= 7 {
		l.useRules7(b)
	}
	if r.rules >= 8 {
		l.useRules8(b)
	}
	if r.rules >= 9 {
		l.useRules9(b)
	}
	l.backup = l.backUp(b, "last")
	l.awaitHostChecks(b)
	return l
}

// awaitHostChecks waits until every host has finished checking itself. Until then its findings still change.
func (l *usedDeployment) awaitHostChecks(b build) {
	l.t.Helper()
	waitFor(l.t, "the hosts have finished their checks", func() bool {
		return !slices.ContainsFunc(l.readJSON(b, "frank", "host", "list"), func(host any) bool {
			return host.(map[string]any)["checking"] == true
		})
	})
}

// enrol creates a host token, and enrols a new host with it.
func (l *usedDeployment) enrol(b build, name, tier string) {
	l.t.Helper()
	dave := l.users["dave"]
	dave.mustRun(b, 0, "host", "token", name, "--label", "tier="+tier, "--address", name, "--out", name+".token")
	l.enrolMachine(b, name)
}

// enrolMachine enrols and starts a new host with the given build, using the file NAME.token in dave's home directory.
func (l *usedDeployment) enrolMachine(b build, name string) {
	l.t.Helper()
	m := newMachine(l.t, name)
	l.machines[name] = m
	write(l.t, m.path("token"), read(l.t, l.users["dave"].file(name+".token")))
	words := []string{"enrol", m.path("token")}
	if l.release.rules >= 6 && name == "web1" {
		words = append(words, "--key-type", "ecdsa")
	}
	m.mustRun(b, words...)
	m.runAgent(b)
	l.awaitLog(name, "msg=enrolled host="+name)
}

// awaitLog waits until the named host's log contains the text what.
func (l *usedDeployment) awaitLog(name, what string) {
	l.t.Helper()
	waitFor(l.t, name+" logs "+what, func() bool { return strings.Contains(l.machines[name].log.String(), what) })
}

// awaitOpen waits until a host has opened the grant that the test has named what.
func (l *usedDeployment) awaitOpen(host, what string) {
	l.t.Helper()
	waitFor(l.t, what+" is open on "+host, func() bool { return l.machines[host].isOpen(l.stems[what]) })
}

// isOpen reports whether the host has the grant's file in /run/pim-ssh/open, which every login under the grant needs.
func (m *machine) isOpen(stem string) bool {
	_, err := os.Stat(m.path(filepath.Join("run/pim-ssh/open", stem+".json")))
	return err == nil
}

// request runs `pim-ssh request` as a user, and saves the request's ID in l.stems under the name what.
func (l *usedDeployment) request(b build, what, user string, words ...string) {
	l.t.Helper()
	text := l.users[user].mustRun(b, 0, append([]string{"request", "--why", what + ", INC-42", "--no-wait"},
		words...)...)
	l.addID(what, text)
}

func (l *usedDeployment) addID(what, text string) {
	l.t.Helper()
	id, _, _ := strings.Cut(text, "\n")
	stem, is := strings.CutPrefix(id, "r-")
	if !is || len(stem) != 26 {
		l.t.Fatalf("%s: no id in %q", what, text)
	}
	l.stems[what] = stem
}

func (l *usedDeployment) approve(b build, what, user string) {
	l.t.Helper()
	l.users[user].mustRun(b, 0, "approve", "r-"+l.stems[what], "--yes", "--why", "seen")
}

// restoreOnce opens the grant "void", makes a backup, and restores all three brokers from it. The restore invalidates that
// grant permanently.
func (l *usedDeployment) restoreOnce(b build) {
	l.t.Helper()
	l.request(b, "void", "alice", "db-admin@db1", "--for", "2h")
	l.approve(b, "void", "bob")
	l.awaitOpen("db1", "void")
	l.awaitEvent(b, "void", "GrantOpened")
	l.ageKey()
	signalHosts := func(signal syscall.Signal) {
		for _, m := range l.machines {
			must(l.t, m.cmd.Process.Signal(signal))
		}
	}
	signalHosts(syscall.SIGSTOP) // pause the hosts, because a report sent after the backup would be lost
	l.restore(b, l.backUp(b, "first"))
	signalHosts(syscall.SIGCONT)
	l.awaitLog("db1", "epoch=1")
}

// awaitEvent waits until the audit log shows an event of the given kind for the request named what.
func (l *usedDeployment) awaitEvent(b build, what, kind string) {
	l.t.Helper()
	waitFor(l.t, kind+" of "+what+" is in the audit log", func() bool {
		text, _, _ := l.users["frank"].run(b, "audit", "show", "r-"+l.stems[what])
		return strings.Contains(text, kind)
	})
}

// ageKey generates an age key pair, as age-keygen would, and saves it in dave's home directory.
func (l *usedDeployment) ageKey() {
	l.t.Helper()
	key, err := signtest.NewAgeIdentity()
	must(l.t, err)
	l.age = l.users["dave"].file("age.key")
	write(l.t, l.age, key.String()+"\n")
	write(l.t, l.age+".pub", key.Recipient().String())
}

func (l *usedDeployment) backUp(b build, name string) string {
	l.t.Helper()
	l.users["dave"].mustRun(b, 0, "cluster", "backup", name, "--to", read(l.t, l.age+".pub"))
	return name
}

// signRestore has dave turn a backup into a signed file from which brokers can be restored, and returns its path.
func (l *usedDeployment) signRestore(b build, backup string) string {
	l.t.Helper()
	dave := l.users["dave"]
	next := backup + ".restore"
	dave.mustRun(b, 0, append([]string{"cluster", "restore", backup, "--identity", l.age, "--why", "a drill",
		"--despite", "it is one", "--yes", "--out", next}, l.custodians...)...)
	return dave.file(next)
}

// restore stops all brokers, restores them from the backup, and waits until they respond again.
func (l *usedDeployment) restore(b build, backup string) {
	l.t.Helper()
	l.restoreWith(b, b, backup)
}

// restoreWith is like restore, but the operator signs with the build client, and the brokers run the build b.
func (l *usedDeployment) restoreWith(client, b build, backup string) {
	l.t.Helper()
	for _, name := range brokerNames {
		l.brokers[name].stop(l.t)
		l.brokerd(b, "quarantine", "--dir", l.brokers[name].dir)
	}
	signed := l.signRestore(client, backup)
	for _, name := range brokerNames {
		l.brokerd(b, "restore", signed, "--dir", l.brokers[name].dir)
		l.serve(b, name)
	}
	for _, name := range brokerNames {
		l.awaitAnswer(b, name)
	}
	begun := time.Now().Unix() // a message signed in this second would count as predating the restore
	waitFor(l.t, "the next second", func() bool { return time.Now().Unix() > begun })
}

// makeRequests creates requests of many kinds and in many states, and saves their IDs in l.stems.
func (l *usedDeployment) makeRequests(b build) {
	l.t.Helper()
	l.request(b, "open", "alice", "db-admin@db1", "--for", "1h")
	l.approve(b, "open", "bob")
	l.users["alice"].mustRun(b, 0, "access", "cert", "g-"+l.stems["open"])
	l.addID("extension", l.users["alice"].mustRun(b, 0, "extend", "g-"+l.stems["open"], "--for", "1h", "--why",
		"still copying", "--no-wait"))
	l.approve(b, "extension", "carol")
	l.request(b, "pending", "alice", "root@db1", "--for", "30m")
	l.approve(b, "pending", "bob")
	l.request(b, "scheduled", "erin", "db-admin@db1", "--at", "+2h")
	l.approve(b, "scheduled", "gwen")
	l.request(b, "revoked", "alice", "web-deploy@web1", "--for", "2h")
	l.users["alice"].mustRun(b, 0, "access", "cert", "g-"+l.stems["revoked"])
	l.awaitOpen("web1", "revoked")
	l.users["dave"].mustRun(b, 0, "revoke", "g-"+l.stems["revoked"], "--why", "a drill")
	l.request(b, "returned", "erin", "web-deploy@web1", "--for", "2h")
	l.users["erin"].mustRun(b, 0, "cancel", "g-"+l.stems["returned"], "--no-wait")
	l.request(b, "denied", "erin", "db-admin@db1", "--for", "2h")
	l.users["carol"].mustRun(b, 0, "deny", "r-"+l.stems["denied"], "--yes", "--why", "not today")
	l.request(b, "withdrawn", "erin", "db-admin@db1", "--for", "3h")
	l.users["erin"].mustRun(b, 0, "cancel", "r-"+l.stems["withdrawn"])
	l.request(b, "emergency", "erin", "rescue@web1")
	l.users["mallory"].mustRun(b, 4, "request", "db-admin@db1", "--why", "please", "--no-wait")
	l.phone = l.users["alice"].enrolTOTP(b)
	l.request(b, "coded", "alice", "coded@db1", "--ticket", "INC-42", "--totp", l.phone.code())
	l.approve(b, "coded", "gwen")
	l.awaitOpen("db1", "open")
	l.awaitOpen("db1", "coded")
}

// revise has dave publish a second revision of the policy.
func (l *usedDeployment) revise(b build) {
	l.t.Helper()
	dave := l.users["dave"]
	text := strings.Replace(read(l.t, dave.file("policy.yaml")), "longest: 4h", "longest: 5h", 1)
	if l.release.rules >= 5 {
		text += l.fieldsOfVersion4()
	}
	if l.release.rules >= 6 {
		text = l.addFieldsOfVersion5(text)
	}
	if l.release.rules >= 7 {
		text = l.addFieldsOfVersion6(text)
	}
	if l.release.rules >= 8 {
		text = l.addFieldsOfVersion7(text)
	}
	write(l.t, dave.file("policy.yaml"), text)
	dave.mustRun(b, 0, "policy", "sign", "policy.yaml", "--out", "chain2")
	dave.mustRun(b, 0, "policy", "propose", "chain2")
}
