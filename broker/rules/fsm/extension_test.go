package fsm

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signExtension signs alice's request to extend one of her grants, starting when that grant ends.
func (dep *deployment) signExtension(first statement.Proof) statement.Proof {
	dep.t.Helper()
	g := dep.requestOf(first).Grant
	return dep.signRequestWith(func(r *statement.Request) {
		r.Extends = string(g.ID)
		r.At = g.Until
	})
}

// Whoever revokes or returns a grant wants to end the access, so an extension must not bring it back.
func TestThreat_AnExtensionEndsWithItsGrant(t *testing.T) {
	pending := func(*deployment, statement.Proof) {}
	granted := func(dep *deployment, p statement.Proof) { dep.accept(dep.signApproval("carol", p)) }
	chained := func(dep *deployment, p statement.Proof) {
		granted(dep, p)
		dep.accept(dep.signExtension(p))
	}
	for name, c := range map[string]struct {
		meanwhile func(dep *deployment, extension statement.Proof)
		atOnce    bool // its window has begun
		how       statement.How
		by        statement.Person
		want      []broker.EventKind
	}{
		"pending, and the old one is revoked": {pending, false, statement.Revoke, "dave",
			[]broker.EventKind{"GrantRevoked", "RequestExpired"}},
		"pending, and the old one is returned": {pending, false, statement.Return, "alice",
			[]broker.EventKind{"GrantReturned", "RequestExpired"}},
		"granted, and the old one is revoked": {granted, false, statement.Revoke, "dave",
			[]broker.EventKind{"GrantRevoked", "GrantRevoked"}},
		"granted, and the old one is returned": {granted, false, statement.Return, "alice",
			[]broker.EventKind{"GrantReturned", "GrantRevoked"}},
		"begun, and the old one is revoked": {granted, true, statement.Revoke, "dave",
			[]broker.EventKind{"GrantRevoked", "GrantRevoked"}},
		"extended in turn": {chained, false, statement.Revoke, "dave",
			[]broker.EventKind{"GrantRevoked", "GrantRevoked", "RequestExpired"}},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
			first := dep.openGrant()
			other := dep.signRequestWith(func(r *statement.Request) { r.Hosts = []statement.HostName{"db2"} })
			dep.fileAndApprove(other, "bob")
			second := dep.signRequestWith(func(r *statement.Request) {
				r.Extends = string(dep.requestOf(first).Grant.ID)
				if !c.atOnce {
					r.At = dep.requestOf(first).Grant.Until
				}
			})
			dep.accept(second)
			c.meanwhile(dep, second)
			d, err := dep.file(dep.signEnd(c.by, c.how, first))
			if err != nil {
				t.Fatal(err)
			}
			wantKinds(t, d.Events, c.want...)
			if d.Outcome.Grant != dep.requestOf(first).Grant.ID {
				t.Errorf("who ended %s hears of %s", dep.requestOf(first).Grant.ID, d.Outcome.Grant)
			}
			if _, err := dep.file(dep.signApproval("gwen", second)); err == nil || contains(err, "expired at") {
				t.Errorf("to approve it says %v", err)
			}
			if dep.requestOf(second).Dossier.Ended == nil || !dep.requestOf(other).live(dep.now) {
				t.Errorf("ended %v; another grant is live: %v", dep.requestOf(second).Dossier.Ended,
					dep.requestOf(other).live(dep.now))
			}
			dep.now = dep.requestOf(first).Grant.Until
			if slices.Contains(kinds(dep.tick().Events), "GrantStarted") {
				t.Error("access is back at the old end")
			}
			dep.accept(dep.signRequest("alice", "db-admin", "db1")) // she may ask anew, and somebody decides
		})
	}
}
