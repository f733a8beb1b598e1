//go:build root

package ledger

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

func TestGrantLookupReturnsOnlyVerifiedGrantsThatHaveNotEnded(t *testing.T) {
	h := newAgingHost(t)
	live := h.grant("alice")
	revoked := h.revoke(h.grant("alice"))
	h.grant("erin")
	unapproved := h.show(broker.Dossier{Request: h.request("alice", nil)}, false)
	unknown := h.approve(h.request("alice", nil)).Stem()
	fits := func(g broker.Grant) bool { return g.Person != "erin" }
	for _, found := range [][]Grant{h.Find(fits), h.FindAmong(append(h.Stems(), unknown), fits)} {
		if len(found) != 1 || found[0].Stem != live.Stem() {
			t.Errorf("found %+v", found)
		}
	}
	for _, stem := range []broker.Stem{revoked.Stem(), unapproved.Stem(), unknown} {
		if _, err := h.Proved(stem); err == nil || errors.Is(err, ErrUnknownGrant) != (stem == unknown) ||
			strings.Contains(err.Error(), "provider") {
			t.Errorf("%s: %v", stem, err)
		}
	}
	h.must(h.EndExpired(unknown))
}

func TestGrantIsOverOnceExpiredOrRevoked(t *testing.T) {
	g := Grant{Grant: broker.Grant{Until: 100}}
	if g.IsOver(99) || !g.IsOver(100) {
		t.Error("it does not end at 100")
	}
	if refused := (Grant{Refused: errNotInAgentDir}); refused.IsOver(100) {
		t.Error("a grant that a later approval may prove is over")
	}
	g.Tombstone = new(storage.Tombstone)
	if !g.IsOver(99) {
		t.Error("a revoked grant is not over")
	}
}

func TestExtensionMustMatchUserRoleAndHostAndLeaveNoGap(t *testing.T) {
	h := newAgingHost(t)
	first := h.grant("alice")
	second := h.show(h.d.Extension(first, 600, h.d.Keys["alice"], nil, "bob"), false)
	h.show(h.d.Extension(first, 600, h.d.Keys["alice"], nil), false)
	earlier, _ := h.Lookup(first.Stem())
	if all := h.Extensions(); len(all) != 1 || !slices.Equal(all[earlier.ID], []broker.Stem{second.Stem()}) {
		t.Errorf("the extensions are %v", all)
	}
	for name, c := range map[string]struct {
		edit func(*Grant)
		want bool
	}{
		"as requested":     {func(*Grant) {}, true},
		"expired":          {func(g *Grant) { g.Tombstone = &storage.Tombstone{How: storage.EndedByExpiry} }, true},
		"revoked":          {func(g *Grant) { g.Tombstone = &storage.Tombstone{How: storage.EndedByRevoke} }, false},
		"refused":          {func(g *Grant) { g.Refused = errNotInAgentDir }, false},
		"of another grant": {func(g *Grant) { g.Extends = g.ID }, false},
		"of another user":  {func(g *Grant) { g.Person = "erin" }, false},
		"of another role":  {func(g *Grant) { g.Role = "root" }, false},
		"for a command":    {func(g *Grant) { g.Command = "uptime" }, false},
		"after a gap":      {func(g *Grant) { g.From = earlier.Until + 1 }, false},
		"no longer": {func(g *Grant) {
			g.From = earlier.From
			g.Until = earlier.Until
		}, false},
		"for another host": {func(g *Grant) { g.Hosts = []statement.HostName{"db2"} }, false},
	} {
		g, _ := h.Lookup(second.Stem())
		c.edit(&g)
		if g.IsExtensionOf(earlier.Grant, h.Host()) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
	earlier.Command = "uptime"
	if g, _ := h.Lookup(second.Stem()); g.IsExtensionOf(earlier.Grant, h.Host()) {
		t.Error("a shell extends a command's grant")
	}
}

func TestLaterGrantProofCanAddApprovalsButCannotReviveAnEndedGrant(t *testing.T) {
	h := newAgingHost(t)
	request := h.request("alice", nil)
	h.show(broker.Dossier{Request: request}, false)
	d := h.show(h.approve(request), true)

	ended := d
	ended.Ended = &broker.Ended{How: broker.EndedByReturn, At: h.clock.Now()}
	h.show(ended, false)
	h.show(d, false)
	h.must(h.EndExpired(d.Stem()))
	h.restart()
	if g, _ := h.Lookup(d.Stem()); g.Person != "alice" || g.Tombstone == nil || g.Tombstone.How != "return" {
		t.Errorf("after its end: %+v", g)
	}

	unseen := h.approve(h.request("erin", nil))
	unseen.Ended = ended.Ended
	h.send(watch.Frame{Dossier: &unseen})
	if _, known := h.Lookup(unseen.Stem()); !known {
		t.Error("a grant that arrives with its end is not held")
	}
}

func TestPolicyRevisionPermanentlyEndsGrantsItNoLongerAllows(t *testing.T) {
	h := newAgingHost(t)
	lost := h.grant("alice")
	revoked := h.revoke(h.grant("erin"))
	request := h.request("erin", nil)
	h.show(broker.Dossier{Request: request}, false)
	for _, engineers := range [][]statement.Person{{"erin"}, {"alice", "erin"}} {
		h.d.Chain = hosttest.NextRevision(h.d, func(doc *policy.Document) {
			doc.Groups = map[policy.GroupName][]statement.Person{"approvers": doc.Groups["approvers"], "engineers": engineers}
		})
		h.TakeStewardsPolicies(h.d.Chain.Proofs()[h.Chain().Ref().Revision:])
	}
	h.wantRevision(t, 3)
	h.wantOpens(lost.Stem(), false)
	h.wantOpens(revoked.Stem(), false)
	h.show(h.approve(request), true)
}
