//go:build root

package agent

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// recordDBAdmin returns a policy edit that sets the recording mode of db-admin, with a new recipient for recordings.
func recordDBAdmin(t *testing.T, record policy.Record) func(*policy.Document) {
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	return func(doc *policy.Document) {
		doc.V = 5
		doc.Roles = maps.Clone(doc.Roles)
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(key.Recipient().String())}, Keep: statement.Day}
		role := doc.Roles["db-admin"]
		role.Record = record
		doc.Roles["db-admin"] = role
	}
}

// recordedHost is a host for tests of session recording, on which alice holds db-admin.
type recordedHost struct {
	*grantHost
	cert *ssh.Certificate
}

func newRecordedHost(t *testing.T, record policy.Record, hasSealer bool) recordedHost {
	t.Helper()
	key := brokertest.Key(t)
	d := brokertest.New(t, recordDBAdmin(t, record))
	m := newMachine(t, d)
	m.records = hasSealer
	m.Enforce()
	dossier := d.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	m.StoreGrant(dossier)
	x := &grantHost{t: t, deployment: d, first: dossier, serving: m.serve()}
	x.settle()
	return recordedHost{x, d.Certificate(dossier, key, nil)}
}

func (x recordedHost) logIn() (*hosttest.Caller, wire.Answer) {
	sshd := hosttest.NewCaller(x.t, 0, 0)
	return sshd, sshd.Ask(x.pam, &wire.Open{Service: "sshd", User: "postgres",
		AuthInfo: "publickey " + strings.TrimSpace(string(ssh.MarshalAuthorizedKey(x.cert)))})
}

func (x recordedHost) askPrincipals() wire.Answer { return x.askPrincipalsAs("postgres") }

func (x recordedHost) askPrincipalsAs(account string) wire.Answer {
	cert := strings.Fields(string(ssh.MarshalAuthorizedKey(x.cert)))
	ca := strings.Fields(string(ssh.MarshalAuthorizedKey(x.cert.SignatureKey)))
	return hosttest.NewCaller(x.t, hosttest.HelperUID, hosttest.HelperUID).Ask(x.principals,
		&wire.Principals{Account: account, KeyType: cert[0], Certificate: cert[1], CA: ca[1]})
}

// refusesFor returns the parts of db-admin that the host reports as refused because of a problem with recording.
func (x recordedHost) refusesFor() (parts []string) {
	for _, f := range x.monitor().State().Findings {
		// Ignore other findings, such as the missing broker.
		if f.RefusesRole("db-admin") && strings.HasPrefix(f.ID, "record") {
			parts = append(parts, f.Refuses...)
		}
	}
	return parts
}

func TestFindingsAboutTheRecorderDecideIfASessionIsRecordedOrRefused(t *testing.T) {
	t.Parallel()
	const refused = "refused"
	found := func(id finding.ID, account statement.Account) []finding.Finding {
		f := finding.New(id, "here", "somebody changed something", "")
		f.Account = account
		return []finding.Finding{f}
	}
	type outcome struct{ login, sudo string }
	on := outcome{"true", "true"}
	required := outcome{"required", "required"}
	cases := map[string]struct {
		found        []finding.Finding
		on, required outcome
	}{
		"nothing is wrong":             {nil, on, required},
		"the recorder is missing":      {found(finding.RecorderMissing, ""), outcome{}, outcome{refused, refused}},
		"a ForceCommand":               {found(finding.RecorderOverruled, "postgres"), outcome{"", "true"}, outcome{refused, "required"}},
		"one for another account":      {found(finding.RecorderOverruled, "root"), on, required},
		"one for own accounts":         {found(finding.RecorderOverruled, finding.OwnAccounts), on, required},
		"code can run first":           {found(finding.RecordingEvadable, ""), on, outcome{refused, "required"}},
		"sudo has no log of terminals": {found(finding.RecordingSudo, ""), on, outcome{"required", refused}},
	}
	for _, record := range []policy.Record{policy.RecordNone, policy.RecordOn, policy.RecordRequired} {
		x := newRecordedHost(t, record, true)
		for sentence, c := range cases {
			x.SetFindings(c.found)
			read := func(a wire.Answer) string {
				if !a.Allow && strings.Contains(a.Text, "requires session recording") && strings.Contains(a.Text, c.found[0].What) {
					return refused
				} else if !a.Allow {
					return a.Text
				}
				return a.Record
			}
			_, login := x.logIn()
			got := outcome{read(login), read(hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount("alice")))}
			want := map[policy.Record]outcome{policy.RecordOn: c.on, policy.RecordRequired: c.required}[record]
			if got != want {
				t.Errorf("%q, %s: %+v, want %+v", record, sentence, got, want)
			}
			if forced := read(x.askPrincipals()); forced != strings.Replace(want.login, refused, "required", 1) {
				t.Errorf("%q, %s: pim-principals is told %q", record, sentence, forced)
			}
			account := read(hosttest.NewCaller(t, 0, 0).Ask(x.pam, &wire.Account{Service: "sshd", User: "postgres"}))
			if (account == refused) != (want.login == refused) {
				t.Errorf("%q, %s: the account phase says %q", record, sentence, account)
			}
			unrecorded := slices.ContainsFunc(x.monitor().State().Findings, func(f hoststate.Finding) bool {
				return slices.Contains(f.Unrecorded, "db-admin")
			})
			if unrecorded != (record == policy.RecordOn && c.required != required) {
				t.Errorf("%q, %s: the host's state says that sessions can run unrecorded: %t", record, sentence, unrecorded)
			}
			shown := x.refusesFor()
			if slices.Contains(shown, "logins") != (want.login == refused) || slices.Contains(shown, "sudo") != (want.sudo == refused) {
				t.Errorf("%q, %s: the host's state says that it refuses %q", record, sentence, shown)
			}
		}
	}
}

// The other tests of this check are too slow for mutation testing.
func TestMissingRecorderRefusesSessionOnlyIfRecordingIsRequired(t *testing.T) {
	h := newManualHost(t, nil)
	h.SetFindings([]finding.Finding{finding.New(finding.RecorderMissing, "here", "pim-record is missing", "")})
	for record, want := range map[policy.Record]error{policy.RecordNone: nil, policy.RecordOn: nil, policy.RecordRequired: errCannotRecord} {
		s := system.Session{Account: "postgres", Record: record}
		if err := h.checkRecording(&s); !errors.Is(err, want) {
			t.Errorf("record %q: got %v, want %v", record, err, want)
		}
		if got, want := s.Unrecorded != "", record == policy.RecordOn; got != want {
			t.Errorf("record %q: marked as unrecorded: got %t, want %t", record, got, want)
		}
	}
}

func TestLoginIsRefusedIfRequiredRecordingIsUnavailable(t *testing.T) {
	t.Parallel()
	x := newRecordedHost(t, policy.RecordRequired, false)
	if _, got := x.logIn(); got.Allow || !strings.Contains(got.Text, "recording is not available") {
		t.Errorf("%+v", got)
	}
	if got := x.refusesFor(); !slices.Equal(got, []string{"logins", "sudo"}) {
		t.Errorf("the host's state says that it refuses %q", got)
	}
}

// sudo logs the terminal for all rules of the account, and the caller could choose which grant a run seems to be under.
func TestAllOfAUsersSudoRunsAreRecordedIfAnyOfTheirGrantsIsRecorded(t *testing.T) {
	t.Parallel()
	x := newRecordedHost(t, policy.RecordRequired, true)
	x.takeGrants(x.deployment.Dossier("alice", "root", "db1", 900, brokertest.Key(t), "bob", "carol"))
	x.settle()
	root := x.ledger.Find(func(g broker.Grant) bool { return g.Role == "root" })
	if got := x.recordingOfSudo("alice", root); got != policy.RecordOn {
		t.Errorf("a run under root alone: %q", got)
	}
	x.takeGrantEnd(x.first, broker.EndedByRevoke)
	x.waitPresent(x.first, false)
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount("alice")); !got.Allow || got.Record != "" {
		t.Errorf("after the recorded grant: %+v", got)
	}
}

func TestEnablingRecordingEndsRunningSessionsOnlyIfRecordingIsRequired(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		steps             []policy.Record
		alive, unrecorded bool
	}{
		"true shows a gap":                 {[]policy.Record{policy.RecordNone, policy.RecordOn}, true, true},
		"required ends what has none":      {[]policy.Record{policy.RecordNone, policy.RecordRequired}, false, true},
		"also in two steps":                {[]policy.Record{policy.RecordNone, policy.RecordOn, policy.RecordRequired}, false, true},
		"required leaves what is recorded": {[]policy.Record{policy.RecordOn, policy.RecordRequired}, true, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			x := newRecordedHost(t, c.steps[0], true)
			login, _ := x.logIn()
			run := x.startSudoRun("alice", hosttest.AliceUID)
			wait.For(t, "the run has begun", func() bool { return !slices.ContainsFunc(x.Sessions(), system.Session.IsPending) })
			for _, record := range c.steps[1:] {
				proof := x.deployment.SignPolicy(x.deployment.NextPolicy(recordDBAdmin(t, record)), "dave")
				x.deployment.AdoptPolicy(proof)
				x.must(x.takePolicy(proof))
				wait.For(t, "what runs is held to the revision", func() bool {
					return x.readCheckedRevision() == x.deployment.Chain.Ref()
				})
				x.restart(func() {})
			}
			x.wantAlive(login, c.alive)
			x.wantAlive(run, c.alive)
			last := c.steps[len(c.steps)-1]
			for _, s := range x.Sessions() {
				if s.Record != last || (s.Unrecorded != "") != c.unrecorded {
					t.Errorf("%+v", s)
				}
			}
			if _, got := x.logIn(); got.Record != string(last) {
				t.Errorf("a new login: %+v", got)
			}
		})
	}
}

func TestEndingOneSessionLeavesTheOthersRunning(t *testing.T) {
	t.Parallel()
	x := newRecordedHost(t, policy.RecordRequired, true)
	first, _ := x.logIn()
	second, _ := x.logIn()
	x.EndSession(x.Sessions()[0].N, "the spool is full")
	wait.For(t, "the session's end", first.IsDead)
	x.settle()
	x.wantAlive(second, true)
}

// The agent cannot read every command line of sudo, such as that of sudo --login. Then the account tells the grants apart.
func TestSudoRunIsAssignedToGrantThatAllowsItsTargetAccount(t *testing.T) {
	t.Parallel()
	x := newRecordedHost(t, policy.RecordOn, true)
	root := x.deployment.Dossier("alice", "root", "db1", 900, brokertest.Key(t), "bob", "carol")
	x.takeGrants(root)
	x.settle()
	for as, want := range map[string]broker.Stem{"postgres": x.first.Stem(), "root": root.Stem()} {
		sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
		got := sudo.Ask(x.pam, sudoAccount("alice"))
		if !slices.Contains(strings.Fields(got.RunAs), as) { // as the module does
			got = sudo.Ask(x.pam, sudoOpen("alice", as))
		}
		_, name, err := system.GrantOfProcess(sudo.Cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		run, _ := x.sessions.byName(name)
		if !got.Allow || run.AllowedBy() != want || len(run.Grants) != 2 {
			t.Errorf("as %s: %+v in %+v, want it allowed by %s", as, got, run, want)
		}
	}
}
