//go:build root

package agent

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// refusals returns the queued reports of refused sessions.
func (x recordedHost) refusals() []statement.Report {
	x.reporter.Flush()
	return slices.DeleteFunc(x.m.Reports(), func(r statement.Report) bool { return r.What != statement.SessionRefused })
}

func TestRefusalReportNamesGrantOnlyIfCertificateWasVerified(t *testing.T) {
	t.Parallel()
	x := newRecordedHost(t, policy.RecordRequired, false)
	stem, _ := broker.ParsePrincipal(x.cert.ValidPrincipals[0])
	forged := recordedHost{x.grantHost, x.deployment.Certificate(x.first, brokertest.Key(t), nil)}
	forged.askPrincipals()
	forged.logIn()

	x.askPrincipals() // one login, as sshd asks about it
	x.askPrincipals()
	hosttest.NewCaller(t, 0, 0).Ask(x.pam, &wire.Account{Service: "sshd", User: "postgres"})
	hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount("alice"))

	x.SetFindings([]finding.Finding{{ID: "x", Kind: finding.Widens, Withholds: "logins sudo", What: "somebody changed a file"}})
	x.logIn()
	hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount("alice"))

	grant := string(stem.Grant())
	want := []statement.Report{
		{Service: "sshd", Why: "holder did not name"},
		{Service: "sshd", Grant: grant, Why: "requires session recording"},
		{Service: "sudo", Grant: grant, Why: "requires session recording"},
		{Service: "sshd", Grant: grant, Why: "changed a file"},
		{Service: "sudo", Grant: grant, Why: "changed a file"},
	}
	if got := x.refusals(); !slices.EqualFunc(got, want, func(got, want statement.Report) bool {
		return got.Service == want.Service && got.Grant == want.Grant && strings.Contains(got.Why, want.Why)
	}) {
		t.Errorf("%+v", got)
	}
}

func TestRefusalReportSaysThatACertificateOfAnotherGrantWasOnlyOffered(t *testing.T) {
	t.Parallel()
	const offered = "ssh offered a certificate that is not for this login (ssh tries every certificate it has): grant "
	x := newRecordedHost(t, policy.RecordOn, true)
	d := x.deployment
	key := brokertest.Key(t)
	other := recordedHost{x.grantHost, d.Certificate(d.Dossier("alice", "db-admin", "db2", 600, key, "bob"), key, nil)}
	x.m.Clock.Pass(newGrant.Std())
	other.askPrincipals()
	x.askPrincipalsAs("root")
	recordedHost{x.grantHost, d.Certificate(x.first, key, nil)}.askPrincipals()

	got := x.refusals()
	if len(got) != 3 {
		t.Fatalf("%+v", got)
	}
	for i, cause := range []string{"is not known to this host", `does not allow logging in as "root"`, "holder did not name"} {
		isForged := i == 2
		if r := got[i]; r.Grant != "" || !strings.HasSuffix(r.Why, cause) || strings.HasPrefix(r.Why, offered) == isForged {
			t.Errorf("%s: grant %q, %s", cause, r.Grant, r.Why)
		}
	}
}

func TestPolkitRefusalSaysPolkitIsDisabledNotThatGrantIsMissing(t *testing.T) {
	h := newManualHost(t, nil)
	h.wantRefusal(&wire.Account{Service: "polkit-1", User: "alice"}, h.process(0, "helper"), "polkit-1 gives no privileges")
}
