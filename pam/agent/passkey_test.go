//go:build root

package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

// The broker shows the block, and does not end the grant.
func TestGrantApprovedByPasskeyWorksUntilPasskeyIsBlocked(t *testing.T) {
	deployment := brokertest.New(t, func(doc *policy.Document) {
		brokertest.AddPasskeys(doc, "alice", "bob")
		role := doc.Roles["db-admin"]
		role.Passkeys = 1
		doc.Roles["db-admin"] = role
		hosttest.AddRoles(doc)
	})
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	d.Decisions = []statement.Proof{deployment.ApproveBy("bob", brokertest.Passkey("bob"), d.Request)}
	b.SendFrame(watch.Frame{Dossier: &d})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	for _, of := range []statement.Person{"alice", "bob"} { // alice's passkey signed nothing, and opened no login
		key := brokertest.Passkey(of).Key()
		proof := deployment.Sign(statement.Block{Head: deployment.Head(statement.KindBlock, "dave"), Of: of,
			Keys: []statement.Key{key}, Why: "INC-51"}, "dave")
		b.SendFrame(watch.Frame{Blocks: &watch.BlocksFrame{Keys: []watch.KeyStatement{{Key: key, Proof: proof}}}})
		wait.For(t, "the list", func() bool {
			list, _ := os.ReadFile(filepath.Join(m.Dir, "blocked-keys"))
			return strings.Contains(string(list), string(key))
		})
		got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
		if got.Allow != (of == "alice") || (!got.Allow && !strings.Contains(got.Text, "of bob, which is blocked")) {
			t.Errorf("after the block of the passkey of %s: %+v\n%s", of, got, m.Log)
		}
	}
}
