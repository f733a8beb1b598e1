package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// wantUnconfirmed checks the hosts that have not confirmed the end of a grant, also in a state read from a snapshot.
func (dep *deployment) wantUnconfirmed(request statement.Proof, want string) (end EarlyEnd) {
	dep.t.Helper()
	for _, s := range []*State{dep.state, dep.fromSnapshot()} {
		var got []string
		for end = range s.UnconfirmedEnds(dep.now, func(r *Request) bool { return r.Dossier.Request.Hash() == request.Hash() }) {
			for _, host := range end.Unconfirmed {
				got = append(got, fmt.Sprint(host.Name, " ", host.Listing))
			}
		}
		if strings.Join(got, ", ") != want {
			dep.t.Fatalf("unconfirmed: %q, want %q", got, want)
		}
	}
	return end
}

func (dep *deployment) signEnded(name statement.HostName, request statement.Proof) statement.Proof {
	return dep.signReport(name, statement.Report{What: statement.GrantEnded, Grant: grantOf(request), Service: "pim-hostd"})
}

// passTo advances the clock to at, and files a report so that the state drops the data that it no longer has to keep.
func (dep *deployment) passTo(at statement.Time) {
	dep.now = at
	dep.tick()
	dep.accept(dep.signReport("web1", statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"}))
}

func TestEarlyGrantEndIsUnconfirmedUntilHostReportsIt(t *testing.T) {
	for name, end := range map[string]func(*deployment, statement.Proof) statement.Proof{
		"revoked": func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("dave", statement.Revoke, p)
		},
		"returned": func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("alice", statement.Return, p)
		},
		"blocked": func(dep *deployment, _ statement.Proof) statement.Proof { return dep.signBlock("dave", "alice", false) },
		"by a revision": func(dep *deployment, _ statement.Proof) statement.Proof {
			return dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Eligible = []policy.Name{"erin"} }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			p := dep.openGrant()
			until := dep.requestOf(p).Grant.Until
			dep.wantUnconfirmed(p, "")
			dep.accept(end(dep, p))
			dep.accept(dep.signEnded("web1", p)) // not a host of this grant
			if got := dep.wantUnconfirmed(p, "db1 enrolled"); got.Until != until {
				t.Errorf("sessions may run until %s, want %s", got.Until, until)
			}
			dep.accept(dep.signEnded("db1", p))
			dep.wantUnconfirmed(p, "")
		})
	}
}

// Brokers keep a finished request for an hour, and a host that is cut off knows nothing of a shorter window.
func TestUnconfirmedRevocationIsListedUntilOriginalWindowEnds(t *testing.T) {
	revoke := func(dep *deployment, p statement.Proof) { dep.accept(dep.signEnd("dave", statement.Revoke, p)) }
	shorten := func(dep *deployment, _ statement.Proof) {
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
			r.Longest = 600
			r.Default = 600
		})))
	}
	for name, steps := range map[string][]func(*deployment, statement.Proof){
		"revoked": {revoke}, "shortened": {shorten}, "shortened, then revoked": {shorten, revoke},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { r.Longest = 4 * Retention })
			p := dep.signRequestWith(func(r *statement.Request) { r.Duration = 4 * Retention })
			until := dep.fileAndApprove(p, "bob").Grant.Until
			for _, step := range steps {
				step(dep, p)
			}
			dep.passTo(until.Add(-2 * Retention))
			dep.passTo(until - 1)
			if got := dep.wantUnconfirmed(p, "db1 enrolled"); got.Until != until {
				t.Errorf("sessions may run until %s, want %s", got.Until, until)
			}
			dep.passTo(until)
			dep.wantUnconfirmed(p, "")
		})
	}
}

func TestOriginalEndOfShortenedGrantIsNotStoredUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	p := dep.openGrant()
	before := dep.requestOf(p).Grant.Until
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
		r.Longest = 60
		r.Default = 60
	})))
	if r := dep.requestOf(p); r.Grant.Until >= before || r.FormerUntil != 0 {
		t.Errorf("the window ended at %s and now ends at %s; the former end is %d", before, r.Grant.Until, r.FormerUntil)
	}
}

func TestUnconfirmedRevocationIsTrackedUntilExtensionEnds(t *testing.T) {
	dep := newDeployment(t)
	first := dep.openGrant()
	extension := dep.fileAndApprove(dep.signExtension(first), "bob")
	dep.accept(dep.signEnd("dave", statement.Revoke, first))
	if got := dep.wantUnconfirmed(first, "db1 enrolled"); got.Until != extension.Grant.Until {
		t.Errorf("sessions may run until %s, want %s", got.Until, extension.Grant.Until)
	}
}

// newPoolWithGrant returns a deployment in which alice has a grant on the pool host web-1, by name or by the label
// pool=web.
func newPoolWithGrant(t *testing.T, byLabel bool) (*deployment, statement.Proof) {
	dep := newPool(t)
	labels := map[string]string{"pool": "web"}
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		changePool(func(p *policy.Pool) { p.Labels = labels })(doc)
		changeRole("web-deploy", func(r *policy.Role) {
			r.ByLabel = true
			r.Hosts = policy.Selector{Labels: labels}
		})(doc)
	}))
	dep.accept(dep.signPoolEnrolment("web-0", "web-0"), fromPool)
	dep.dropSilent("web-0") // before the request, so it never had the grant
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	request := dep.draftRequest("alice", "web-deploy", "web-1")
	if byLabel {
		request.Hosts = nil
		request.Labels = labels
	}
	p := dep.sign(request, key("alice"))
	dep.accept(p)
	return dep, p
}

func TestGrantEndStaysUnconfirmedAfterHostLeavesPool(t *testing.T) {
	for _, byLabel := range []bool{false, true} {
		run := func(name string, test func(dep *deployment, p statement.Proof, revoke func())) {
			t.Run(fmt.Sprintf("%s, by label: %t", name, byLabel), func(t *testing.T) {
				dep, p := newPoolWithGrant(t, byLabel)
				test(dep, p, func() { dep.accept(dep.signEnd("dave", statement.Revoke, p)) })
			})
		}
		run("until it returns and reports", func(dep *deployment, p statement.Proof, revoke func()) {
			dep.dropSilent("web-1")
			revoke()
			dep.wantUnconfirmed(p, "web-1 dropped")
			dep.now++
			dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
			dep.wantUnconfirmed(p, "web-1 enrolled")
			dep.accept(dep.signEnded("web-1", p))
			dep.now++
			dep.dropSilent("web-1")
			dep.wantUnconfirmed(p, "")
		})
		run("although another machine reports under its name", func(dep *deployment, p statement.Proof, revoke func()) {
			dep.dropSilent("web-1")
			dep.now++
			dep.accept(dep.signPoolEnrolment("web-1", "other"), fromPool)
			revoke()
			head := dep.head(statement.KindReport, "")
			head.Host = "web-1"
			dep.accept(dep.sign(statement.Report{Head: head, Sequence: 1, At: dep.now, What: statement.GrantEnded,
				Grant: grantOf(p), Service: "pim-hostd"}, key("other identity")))
			dep.wantUnconfirmed(p, "web-1 dropped")
		})
		run("when it was removed", func(dep *deployment, p statement.Proof, revoke func()) {
			dep.accept(dep.signRemoval("dave", "web-1"))
			revoke()
			dep.wantUnconfirmed(p, "web-1 removed")
		})
		run("when the pool is gone", func(dep *deployment, p statement.Proof, revoke func()) {
			revoke()
			dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Pools = nil }))
			dep.wantUnconfirmed(p, "web-1 dropped")
		})
		run("but a host that enrols after the end is not awaited", func(dep *deployment, p statement.Proof, revoke func()) {
			revoke()
			dep.now++
			dep.accept(dep.signPoolEnrolment("web-2", "web-2"), fromPool)
			dep.wantUnconfirmed(p, "web-1 enrolled")
		})
	}
}

func TestGrantEndStaysUnconfirmedUntilRelabelledHostReportsIt(t *testing.T) {
	dep, p := newPoolWithGrant(t, true)
	dep.accept(dep.signRevision(changePool(func(p *policy.Pool) { p.Labels = map[string]string{"pool": "other"} })))
	dep.accept(dep.signEnd("dave", statement.Revoke, p))
	dep.wantUnconfirmed(p, "web-1 enrolled")
	dep.accept(dep.signEnded("web-1", p))
	dep.wantUnconfirmed(p, "")
}

func TestExpiredGrantDoesNotCountAsEndedEarly(t *testing.T) {
	dep := newDeployment(t)
	p := dep.openGrant()
	dep.passTo(dep.requestOf(p).Grant.Until)
	if early := slices.Collect(dep.state.EarlyEndOf(dep.requestOf(p), dep.now)); early != nil || dep.requestOf(p).Grant.Phase(dep.now) != broker.PhaseLapsed {
		t.Error("a grant that expired counts as ended early")
	}
}
