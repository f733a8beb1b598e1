package broker_test

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestRestoreNeedsOperatorSignaturePlusCustodiansIfConfigured(t *testing.T) {
	dep := newDeployment(t)
	simple := dep.Chain
	dep.revise(func(doc *policy.Document) {
		brokertest.AddSecurityKeys(doc, "dave")
		doc.OperatorSecondFactor = policy.SecurityKey
		doc.Breakglass = dep.Custodians(3600)
	})
	type keys = []ssh.Signer
	dave := brokertest.SecurityKey("dave")
	c1 := dep.Keys["c1"]
	c2 := dep.Keys["c2"]
	for name, c := range map[string]struct {
		chain  policy.Chain
		person statement.Person
		by     keys
		want   broker.Code
	}{
		"an operator, without custodians": {simple, "dave", keys{key("dave")}, ""},
		"somebody else":                   {simple, "alice", keys{key("alice")}, "restore-not-operator"},
		"somebody else, as the operator":  {simple, "dave", keys{key("alice")}, "key-foreign"},
		"for another deployment":          {newDeployment(t).Chain, "dave", keys{key("dave")}, "deployment-other"},
		"an operator and two custodians":  {dep.Chain, "dave", keys{dave, c1, c2}, ""},
		"without the operator's MFA":      {dep.Chain, "dave", keys{key("dave"), c1, c2}, "admin-without-security-key"},
		"one custodian":                   {dep.Chain, "dave", keys{dave, c1}, "restore-without-custodians"},
		"a custodian and a user":          {dep.Chain, "dave", keys{dave, c1, key("bob")}, "restore-signed-by-stranger"},
	} {
		r := statement.Restore{Head: dep.head(statement.KindRestore, c.person), Epoch: 1, Size: 9,
			Root: statement.HashOf(nil), Why: "fire"}
		r.Policy = simple.Ref()
		p, err := statement.Sign(r, c.by...)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := broker.CheckNewRestore(c.chain, p); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestRestoresAreOrderedByTheirNumberAndThenByTime(t *testing.T) {
	restore := func(epoch uint64, created statement.Time) statement.Restore {
		return statement.Restore{Epoch: epoch, Head: statement.Head{Created: created}}
	}
	ordered := []statement.Restore{restore(1, 20), restore(1, 30), restore(2, 10)}
	for i, a := range ordered {
		for j, b := range ordered {
			if broker.RestoreFollows(a, b) != (i > j) {
				t.Errorf("restore %d follows restore %d: want %v", i, j, i > j)
			}
		}
	}
}
