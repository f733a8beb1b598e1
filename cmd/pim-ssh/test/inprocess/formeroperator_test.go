package inprocess

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// formerOperator is a compromised broker that also has the key of dave, who was the operator in revision 1.
type formerOperator struct {
	*hostileBroker
	old   statement.Head // the header of a host token from revision 1
	thief ed25519.PrivateKey
}

func startFormerOperator(t *testing.T) formerOperator {
	o := startHostileBroker(t, realIdentity)
	return formerOperator{o, o.head("dave", statement.KindHostToken), clitest.NewKey(t)}
}

// replaceOperator adds a revision that makes carol the operator. The revision pins the given messages of dave's, so that
// they stay valid.
func (o formerOperator) replaceOperator(pinned ...statement.Proof) {
	next, err := o.chain.Advance(o.revise(o.chain, func(doc *policy.Document) {
		doc.Operators = []statement.Person{"carol"}
		var pins []policy.Pin
		for _, p := range pinned {
			pins = append(pins, policy.PinOf(p))
		}
		slices.Sort(pins)
		if pins != nil {
			doc.Pins = map[statement.Key][]policy.Pin{o.public(o.keys["dave"]): pins}
		}
	}))
	o.must(err)
	o.chain = next
}

// forge returns an enrolment of the attacker's host. Its token is signed with dave's key under revision 1, and dated
// ahead seconds into the future.
func (o formerOperator) forge(name statement.HostName, address string, ahead statement.Seconds) statement.Proof {
	once := clitest.NewKey(o.t)
	head := o.old
	head.Created = head.Created.Add(ahead)
	head.NotAfter = head.NotAfter.Add(ahead)
	token := o.sign(statement.HostToken{Head: head, Name: name, Addresses: []string{address}, Key: o.public(once),
		Expires: head.Created.Add(3600)}, o.keys["dave"])
	head.Kind = statement.KindEnrolment
	head.Person = ""
	head.Host = name
	return o.sign(statement.Enrolment{Head: head, Token: token, MachineID: statement.HashOf([]byte("x")),
		Identity: o.public(o.thief), HostKeys: []statement.Key{o.public(o.thief)}}, once, o.thief)
}

func (o formerOperator) forgeRemoval() []statement.Proof {
	head := o.old
	head.Kind = statement.KindRemoval
	return []statement.Proof{o.sign(statement.Removal{Head: head, Name: "db1", Identity: o.public(o.machines["db1"]),
		Why: "forged"}, o.keys["dave"])}
}

// listHosts makes the broker serve these enrolments, runs host list as the user, and returns its stderr.
func (o formerOperator) listHosts(u *clitest.User, hosts ...statement.Proof) string {
	o.t.Helper()
	o.hosts = hosts
	_, stderr, code := u.Run("host", "list")
	if code != 0 {
		o.t.Errorf("host list: exit %d\n%s", code, stderr)
	}
	return stderr
}

// wantRealHosts checks that ssh gets the real host key of db1, and that pim-ssh does not claim git.example.org.
func (o formerOperator) wantRealHosts(what string, u *clitest.User) {
	o.t.Helper()
	if out, _, _ := u.Run("known-hosts", "db1"); out != "db1 "+string(o.public(o.hostKey))+"\n" {
		o.t.Errorf("%s: known-hosts db1 prints %q", what, out)
	}
	if out, _, _ := u.Run("known-hosts", "git.example.org"); out != "" {
		o.t.Errorf("%s: known-hosts git.example.org prints %q", what, out)
	}
	if _, _, code := u.Run("match", "git@git.example.org"); code == 0 {
		o.t.Errorf("%s: ssh to git.example.org is redirected", what)
	}
}

const tenYears = 3650 * statement.Day

func TestThreat_ClientIgnoresHostTokensForgedByFormerOperator(t *testing.T) {
	o := startFormerOperator(t)
	db1 := o.enrolments[0]
	away := o.user("erin")
	o.listHosts(away, db1)
	o.replaceOperator()
	late := o.user("alice")
	if said := o.listHosts(late, o.enrolments...); strings.Contains(said, "ignoring") {
		t.Errorf("somebody who joins later: %s", said)
	}
	o.removed = o.forgeRemoval()
	said := o.listHosts(late, o.forge("db1", "other.invalid", tenYears), o.forge("db1", "other.invalid", 5),
		o.forge("git.example.org", "other.invalid", 5), o.forge("h9", "git.example.org", 5))
	if strings.Count(said, "ignoring ") != 5 {
		t.Errorf("want five warnings:\n%s", said)
	}
	o.wantRealHosts("after a list under the new revision", late)

	o.removed = nil
	said = o.listHosts(away, o.forge("db1", "10.0.0.9", 5), o.forge("h9", "db1", 5), o.forge("h8", "[db1]:22", 5),
		o.forge("h7", "h7", tenYears), o.forge("git.example.org", "10.0.0.9", 5), o.forge("h6", "git.example.org", 5),
		o.enrolments[1])
	if strings.Count(said, "ignoring ") != 6 || strings.Contains(said, "web1") {
		t.Errorf("want six warnings, and none of the host that dave enrolled meanwhile:\n%s", said)
	}
	o.wantRealHosts("at the first list under the new revision", away)
	if out, _, _ := away.Run("known-hosts", "[db1]:22"); strings.Contains(out, string(o.public(o.thief))) {
		t.Errorf("known-hosts [db1]:22 prints %q", out)
	}
}

// Pins decide for everybody: for somebody who only ever hears the lying broker, for somebody who took a false host
// before, and for somebody who missed that a host was replaced.
func TestThreat_HostsListedInThePolicyOverrideThoseForgedByAFormerOperator(t *testing.T) {
	o := startFormerOperator(t)
	replaced := o.enrolments[0]
	db1 := o.enrolNewer("db1")
	forged := []statement.Proof{o.forge("db1", "other.invalid", 60), o.forge("git.example.org", "other.invalid", 5)}
	deceived := o.user("erin")
	away := o.user("bob")
	o.listHosts(deceived, forged...)
	o.listHosts(away, replaced)
	o.replaceOperator(db1)
	late := o.user("alice")
	o.removed = o.forgeRemoval()
	for what, u := range map[string]*clitest.User{"joins later": late, "was deceived": deceived, "was away": away} {
		o.listHosts(u, forged...)
		if said := o.listHosts(u, db1); strings.Contains(said, "lists as db1") {
			t.Errorf("%s: %s", what, said)
		}
		o.wantRealHosts(what, u)
	}
}

func TestListingHostsInThePolicyFailsIfAHostsRemovalIsNotTrusted(t *testing.T) {
	o := startFormerOperator(t)
	o.replaceOperator()
	steward := o.user("dave")
	o.listHosts(steward, o.enrolments...)
	o.removed = o.forgeRemoval()
	source, _, _ := steward.Run("policy", "show")
	path := filepath.Join(steward.Dir, "policy.yaml")
	o.must(os.WriteFile(path, []byte(source), 0o600))
	sign := []string{"policy", "sign", path, "--pin-hosts", "--allow-unreadable", "--yes", "--out", path + ".chain"}

	_, said, code := steward.Run(sign...)
	if code == 0 || !strings.Contains(said, "a removal of db1 that this computer does not trust") {
		t.Errorf("exit %d\n%s", code, said)
	}

	// The hint is the way out if the removal is genuine.
	if _, said, code := steward.Run("host", "list", "--reset"); code != 0 {
		t.Fatalf("reset: exit %d\n%s", code, said)
	}
	o.hosts = o.enrolments[1:]
	if _, said, code := steward.Run(sign...); code != 0 || !strings.Contains(said, "only the 2 listed") {
		t.Errorf("after the reset: exit %d\n%s", code, said)
	}
}
