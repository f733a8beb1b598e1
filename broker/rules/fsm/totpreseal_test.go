package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// resealed returns a stand-in for a user's current TOTP seed after it has been encrypted again.
func (dep *deployment) resealed(person statement.Person) broker.ResealedSeed {
	held, _ := dep.state.SealedSeed(person)
	return broker.ResealedSeed{Person: person, Was: statement.HashOf(held), Sealed: append([]byte("again "), held...)}
}

func (dep *deployment) reseal(seeds ...broker.ResealedSeed) (Decided, error) {
	return dep.apply(Reseal(seeds, dep.now).WithRulesOf(dep.state))
}

func TestReencryptedTOTPSecretStillRefusesUsedCodes(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	seed := dep.resealed("alice")
	decided, err := dep.reseal(seed, dep.resealed("bob"))
	held, _ := dep.state.SealedSeed("alice")
	if err != nil || len(decided.Events) != 1 || string(held) != string(seed.Sealed) {
		t.Fatalf("%v: %v", kinds(decided.Events), err)
	}
	asks := func(host statement.HostName) statement.Proof {
		return dep.signRequestWithCode("alice", "db-admin", "000001", host)
	}
	refuseBecause(t, dep, broker.Denied, asks("db1"), "the TOTP code has already been used", withChecks(rightCode(100)))
	checkedJustBefore := rightCode(101)
	checkedJustBefore.Code.Seed = seed.Was
	dep.accept(asks("db1"), withChecks(checkedJustBefore))
	refuseBecause(t, dep, broker.Denied, asks("db2"), "the TOTP code has already been used", withChecks(rightCode(101)))
}

func TestReencryptionIsIgnoredUnlessItIsOfUsersCurrentTOTPSecret(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	alices := dep.resealed("alice")
	empty := dep.resealed("bob")
	large := dep.resealed("bob")
	other := dep.resealed("bob")
	other.Was = statement.HashOf([]byte("other"))
	empty.Sealed = nil
	large.Sealed = make([]byte, statement.MaxSealed+1)
	dep.accept(dep.signFactorReset("dave", "alice"))
	for sentence, seed := range map[string]broker.ResealedSeed{
		"one that was reset meanwhile":       alices,
		"one in place of a reset":            dep.resealed("alice"),
		"one of somebody who never enrolled": dep.resealed("erin"),
		"one in place of another file":       other,
		"an empty one":                       empty,
		"one that is too large":              large,
	} {
		if decided, err := dep.reseal(seed); err != nil || len(decided.Events) > 0 {
			t.Errorf("%s: %v, %v", sentence, kinds(decided.Events), err)
		}
	}
	dep.state.cluster.Rules = 5
	if decided, err := dep.reseal(dep.resealed("bob")); err == nil || len(decided.Events) > 0 {
		t.Errorf("under rules 5: %v, %v", kinds(decided.Events), err)
	}
}
