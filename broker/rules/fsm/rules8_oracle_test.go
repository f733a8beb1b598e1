package fsm

import (
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestGrantExtensionsMatchReferenceModel(t *testing.T) {
	type grant struct {
		*oracle.Extended
		request statement.Proof
	}
	rapid.Check(t, func(t *rapid.T) {
		dep := newDeployment(t)
		opened := func(p statement.Proof) grant {
			return grant{&oracle.Extended{Until: int64(dep.requestOf(p).Grant.Until)}, p}
		}
		grants := []grant{opened(dep.openGrant())}
		for range 15 {
			g := grants[len(grants)-1-rapid.IntRange(0, len(grants)-1).Draw(t, "grant")]
			wantsEnd := rapid.IntRange(0, 9).Draw(t, "step") == 5
			revocation := dep.signEnd("dave", statement.Revoke, g.request)
			switch {
			case g.Closed == 0 && wantsEnd:
				dep.accept(revocation)
				g.End(int64(dep.now))
			case g.Closed == 0:
				p := dep.signExtension(g.request)
				dep.fileAndApprove(p, "bob")
				grants = append(grants, opened(p))
				g.Extensions = append(g.Extensions, grants[len(grants)-1].Extended)
			default:
				if _, err := dep.file(revocation); (broker.ReasonOf(err).Code == "grant-continues") != g.GivesAccess() {
					t.Fatalf("gives access: %v; the revocation: %v", g.GivesAccess(), err)
				}
			}
			for i, g := range grants {
				if _, isKept := dep.state.Request(broker.StemOf(g.request.Hash()).Request()); isKept != g.IsKept(int64(dep.now)) {
					t.Fatalf("grant %d is kept: %v", i, isKept)
				}
			}
			if rapid.Bool().Draw(t, "from a snapshot") {
				dep.reload()
			}
			dep.passTo(dep.now + rapid.SampledFrom([]statement.Time{900, 1, 1800}).Draw(t, "pause"))
			for _, g := range grants {
				if g.Closed == 0 && int64(dep.now) >= g.Until {
					g.Closed = int64(dep.now)
				}
			}
		}
	})
}

func TestExtraApprovalsRequiredByHookMatchReferenceModel(t *testing.T) {
	for _, requester := range []statement.Person{"alice", "bob"} {
		for demanded := 1; demanded <= 3; demanded++ {
			dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
				r.Hook = &policy.Hook{URL: "https://hook/", Key: publicKeyOf("hook")}
				r.Eligible = []policy.Name{"alice", "bob"}
			})
			_, err := dep.file(dep.signRequest(requester, "db-admin", "db1"),
				withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1", More: demanded}}))
			if (err == nil) != oracle.CanMeetDemand([]string{"bob", "carol", "gwen"}, string(requester), 1, demanded) {
				t.Errorf("%d more for %s: %v", demanded, requester, err)
			}
		}
	}
}

func TestSameKeysCanBeBlockedAsInReferenceModel(t *testing.T) {
	dep := newDeploymentWithStewards(t, 2)
	next := dep.draftRevision(func(doc *policy.Document) {
		doc.People["erin"] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf("laptop")}, Account: "erin"}
		doc.People["alice"] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf("erin")}, Account: "alice"}
	})
	dep.fileFor(signPolicy(t, next, string(next.Stewards.People[0])), "RevisionProposed")
	for name, owners := range map[string][2]string{"laptop": {"", "erin"}, "erin": {"erin", "alice"}, "alice": {"alice", ""}, "other": {}} {
		for _, user := range []statement.Person{"alice", "erin"} {
			_, err := dep.file(dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: user,
				Keys: []statement.Key{publicKeyOf(name)}, Why: "left"}, key("dave")))
			if (err == nil) != oracle.MayBlockKey(string(user), owners[0], owners[1]) {
				t.Errorf("the key %s as that of %s: %v", name, user, err)
			}
		}
	}
}

func TestSSOSessionValidityAfterRestoreMatchesReferenceModel(t *testing.T) {
	dep := newDirectory(t, nil)
	sessions := map[statement.Time][]user{}
	for second := range 3 {
		sessions[dep.now] = []user{dep.join("zoe", "dba"), dep.startJob(dep.now.String())}
		if second == 1 {
			dep.accept(dep.signRestore("dave", nil))
		}
		dep.now++
	}
	for began, users := range sessions {
		for _, u := range users {
			_, err := dep.file(u.requests())
			if (err == nil) != oracle.OutlastsRestore(int64(began), int64(dep.state.Epoch().Begun)) {
				t.Errorf("a session of %s from %s: %v", u.signer().Person, began, err)
			}
		}
	}
}
