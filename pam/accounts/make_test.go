package accounts

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

var (
	zoe  = Owner{Issuer: "https://corp.test", Subject: "id-zoe"}
	yann = Owner{Issuer: "https://corp.test", Subject: "id-yann"}
)

// zoeUID is the uid that release 0.3.0 gives zoe. Hosts of all releases must agree on it.
const zoeUID = 2127217614

// testMaker is a Maker that uses this machine's getent, but cannot change its accounts: groupadd and useradd are
// scripts that only log their calls.
type testMaker struct {
	Maker
	t   *testing.T
	dir string
}

func newMaker(t *testing.T) testMaker {
	dir := t.TempDir()
	m := testMaker{Maker{Files{Bindings: dir + "/bindings", Noted: dir + "/noted", Passwd: dir + "/passwd"}, dir + "/home", UIDRange{},
		NameService{dir + "/nsswitch.conf", dir + "/sssd"}}, t, dir}
	getent, err := exec.LookPath("getent")
	m.must(err)
	for _, tool := range []string{"groupadd", "useradd"} {
		m.write("bin/"+tool, "#!/bin/sh\necho "+tool+` "$@" >>`+dir+"/calls\n")
	}
	m.must(os.Symlink(getent, dir+"/bin/getent"))
	m.write("nsswitch.conf", "group: ldap\npasswd: files [NOTFOUND=continue] sss systemd # ldap\n")
	t.Setenv("PATH", dir+"/bin")
	return m
}

func (m testMaker) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m testMaker) write(name, text string) {
	m.must(os.MkdirAll(filepath.Dir(filepath.Join(m.dir, name)), 0o755))
	m.must(os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o755))
}

func (m testMaker) calls() string {
	text, _ := os.ReadFile(m.dir + "/calls")
	return string(text)
}

func (m testMaker) withSSSD(status string) {
	m.write("sssd/sssd.conf", "")
	m.write("bin/sssctl", "#!/bin/sh\n[ $1 = domain-list ] && echo corp || echo 'Online status: "+status+"'\n")
}

// withGetent replaces getent with a script that finds nothing, except as exception says. That is one branch of a shell
// case statement on the script's arguments.
func (m testMaker) withGetent(exception string) {
	m.must(os.Remove(m.dir + "/bin/getent"))
	m.write("bin/getent", "#!/bin/sh\ncase $* in "+exception+"; esac\nexit 2\n")
}

// withSSSDChanging makes the status of sssd change from before to after during the lookup of an account.
func (m testMaker) withSSSDChanging(before, after string) {
	m.withSSSD(before)
	m.withGetent("*) sed -i s/:." + before + "/:\\ " + after + "/ " + m.dir + "/bin/sssctl")
}

func TestAccountIsNotCreatedUnlessAnOwnerIsNamed(t *testing.T) {
	if err := newMaker(t).Make(t.Context(), Order{Account: "zoe"}); !strings.Contains(fmt.Sprint(err), "no owner") {
		t.Errorf("got %v", err)
	}
}

func TestAccountCreationFailsOnConflictsOrLookupErrors(t *testing.T) {
	for _, c := range []struct {
		account statement.Account
		prepare func(testMaker)
		want    string
	}{
		{"zoe@corp.example", nil, "invalid name"},
		{"zoe", func(m testMaker) { m.write("nsswitch.conf", "passwd:files ldap\n") }, `the source "ldap"`},
		{"zoe", func(m testMaker) { m.write("sssd/conf.d/corp.conf", "") }, "install sssd-tools"},
		{"zoe", func(m testMaker) { m.withSSSD("Offline") }, "domain corp is offline"},
		{"zoe", func(m testMaker) { m.write("home/zoe/notes", "") }, "has a different owner"},
		{"", nil, "invalid name"},
		{"-zoe", nil, "invalid name"},
		{statement.Account(strings.Repeat("z", 33)), nil, "invalid name"},
		{"zoe", func(m testMaker) { m.write("home", "") }, "move it out of the way"},
		{"zoe", func(m testMaker) { m.write("bindings", "") }, "open /"},
		{"zoe", func(m testMaker) { m.withGetent(`"passwd -- zoe") exit 1`) }, "getent passwd -- zoe"},
		{"zoe", func(m testMaker) { m.withGetent(`"group -- zoe") exit 1`) }, "getent group -- zoe"},
		{"zoe", func(m testMaker) { m.withGetent(`"passwd -- 2"*) echo x; exit 1`) }, "getent passwd -- 2"},
		{"zoe", func(m testMaker) { m.withGetent(`"group -- zoe") echo zoe:x; exit`) }, "a group named zoe"},
		{"zoe", func(m testMaker) { m.must(os.Symlink("/proc/self", m.Bindings)) }, "bindings/"},
		{"zoe", func(m testMaker) { m.withSSSD("Online'; [ $1 = domain-list ] || exit 1 #") }, "exit status 1"},
		{"zoe", func(m testMaker) { m.withSSSDChanging("Online", "Offline") }, "domain corp is offline"},
		{"zoe", func(m testMaker) { m.withSSSDChanging("Offline", "Online") }, "domain corp is offline"},
		{"tty", nil, "a group named tty already exists"},
		{"Zoe", func(m testMaker) { m.must(m.saveBinding(7, Binding{"zoe", Owner{Person: "zoe"}})) }, "created on this host for a different user"},
		{"zoe", func(m testMaker) { m.write("bindings/7", "{") }, "cannot tell which user owns uid 7"},
		{"zoe", func(m testMaker) {
			m.must(m.saveBinding(0, Binding{"yann", Owner{Person: "yann"}}))
			for uid := range uint32(MaxAccounts - 1) {
				m.must(os.Link(m.bindingPath(0), m.bindingPath(uid+1)))
			}
		}, "has reached its limit"},
	} {
		t.Run(c.want, func(t *testing.T) {
			m := newMaker(t)
			m.write("passwd", "")
			if c.prepare != nil {
				c.prepare(m)
			}
			err := m.Make(t.Context(), claim(zoe, c.account, 1))
			if _, unbound := m.readBinding(zoeUID); err == nil || !strings.Contains(err.Error(), c.want) || m.calls() != "" || unbound == nil {
				t.Errorf("%v, after %q", err, m.calls())
			}
		})
	}
}

func TestCreatedAccountAndUIDAreNeverGivenToAnotherUser(t *testing.T) {
	m := newMaker(t)
	m.withSSSD("Online")
	m.write("passwd", "")
	m.must(m.Make(t.Context(), claim(zoe, "zoe", 1)))
	m.write("passwd", fmt.Sprintf("renamed:x:%d:1::/:/bin/sh\nbyhand:x:1500:1::/:/bin/sh\n", zoeUID))
	chain := brokertest.New(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		brokertest.NewProvider(t, "other").AddTo(doc)
		for name, subject := range map[statement.Person]string{"zoe": "listed", "zsmith": zoe.Subject} {
			doc.People[name] = listedPerson(t, name, map[statement.IssuerName]string{"corp": subject, "other": "other-" + subject})
		}
	}).Chain
	for _, c := range []struct {
		holder broker.Grant
		owns   bool
	}{
		{broker.Grant{Person: "new-name@corp", SignIn: &policy.SignIn{Issuer: "corp", Subject: zoe.Subject}}, true},
		{broker.Grant{Person: "zsmith"}, true},
		{broker.Grant{Person: "zoe@corp", SignIn: &policy.SignIn{Issuer: "corp", Subject: "the next zoe"}}, false},
		{broker.Grant{Person: "zoe@other", SignIn: &policy.SignIn{Issuer: "other", Subject: zoe.Subject}}, false},
		{broker.Grant{Person: "zoe"}, false},
	} {
		if err := m.CheckOwner(chain, c.holder, "renamed"); (err == nil) != c.owns {
			t.Errorf("%s: %v", c.holder.Person, err)
		}
		m.must(m.CheckOwner(chain, c.holder, "byhand"))
	}
	for _, account := range []statement.Account{"renamed", "byhand", "from-ldap"} {
		for _, want := range []bool{account == "byhand", false} {
			if isNew, err := m.Note(account); err != nil || isNew != want {
				t.Errorf("%s: new is %v, %v", account, isNew, err)
			}
		}
	}
	if noted, _ := filepath.Glob(m.Noted + "/*"); len(noted) != 1 || filepath.Base(noted[0]) != "byhand" {
		t.Errorf("noted: %v", noted)
	}
}

func listedPerson(t *testing.T, name statement.Person, subjects map[statement.IssuerName]string) policy.PersonEntry {
	key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	return policy.PersonEntry{Account: statement.Account(name), Subjects: subjects, Keys: []statement.Key{key}}
}

func TestAccountIsNotInheritedByLaterUserWithSameName(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMaker(t)
	g := broker.Grant{Person: "zoe"}
	others := maps.Clone(d.Chain.Current().People)
	list := func(doc *policy.Document) {
		doc.People = maps.Clone(others)
		doc.People["zoe"] = listedPerson(t, "zoe", nil)
	}
	d.Chain = hosttest.NextRevision(d, list)
	m.must(m.saveBinding(MinUID, Binding{"zoe", OwnersOf(d.Chain, g)[0]}))
	m.write("passwd", fmt.Sprintf("zoe:x:%d:1::/:/bin/sh\n", MinUID))
	d.Chain = hosttest.NextRevision(d, list) // she has a new key
	m.must(m.CheckOwner(d.Chain, g, "zoe"))
	d.Chain = hosttest.NextRevision(d, func(doc *policy.Document) { doc.People = others })
	d.Chain = hosttest.NextRevision(d, list)
	if err := m.CheckOwner(d.Chain, g, "zoe"); err == nil || !strings.Contains(err.Error(), "set since to 5") {
		t.Errorf("after a gap: %v", err)
	}
	m.write(fmt.Sprint("bindings/", MinUID), `{"account":"zoe","owner":{"person":"zoe","since":5}}`)
	m.must(m.CheckOwner(d.Chain, g, "zoe"))
}

func TestCreatedAccountWithoutOwnerRecordIsRefusedToEveryone(t *testing.T) {
	m := newMaker(t)
	m.write("passwd", fmt.Sprintf("zoe:x:%d:1:%s:/:/bin/sh\nbyhand:x:%d:1::/:/bin/sh\n", MinUID, madeComment, MinUID+1))
	if err := m.CheckOwner(policy.Chain{}, broker.Grant{Person: "zoe"}, "zoe"); err == nil {
		t.Error("anybody's grant gets it")
	}
	if unbound := m.Unbound(); len(unbound) != 1 || unbound["zoe"] == nil {
		t.Errorf("unbound: %v", unbound)
	}
	if isNew, err := m.Note("zoe"); isNew || err != nil {
		t.Errorf("it is noted as an account from a directory: %v", err)
	}
	m.write(fmt.Sprint("bindings/", MinUID), "{")
	if err := m.CheckOwner(policy.Chain{}, broker.Grant{}, "zoe"); !strings.Contains(fmt.Sprint(err), "cannot tell") {
		t.Errorf("with a damaged binding: %v", err)
	}
}

func TestAccountOwnerCheckFailsClosedOnUnreadableOrIncompleteData(t *testing.T) {
	m := newMaker(t)
	chain := brokertest.New(t, nil).Chain
	_, errNote := m.Note("zoe")
	if errCheck := m.CheckOwner(chain, broker.Grant{}, "zoe"); errCheck == nil || errNote == nil {
		t.Errorf("without passwd: %v; %v", errCheck, errNote)
	}
	m.write("passwd", "zoe:x:1500:1::/:/bin/sh\nyann:x:1501:1::/:/bin/sh\n")
	m.must(os.Symlink("/proc/self", m.Noted))
	if _, err := m.Note("yann"); err == nil {
		t.Error("a note that cannot be written counts as saved")
	}
	withoutSubject := broker.Grant{Person: "zoe@corp", SignIn: &policy.SignIn{Issuer: "corp"}}
	for _, owner := range []Owner{{}, {Person: "yann"}} {
		m.must(m.saveBinding(1500, Binding{"zoe", owner}))
		for _, holder := range []broker.Grant{withoutSubject, {Person: "alice"},
			{SignIn: &policy.SignIn{Subject: "x"}}} {
			if err := m.CheckOwner(chain, holder, "zoe"); err == nil || strings.Contains(err.Error(), "same user") {
				t.Errorf("%+v for an account of %+v: %v", holder, owner, err)
			}
		}
	}
}
