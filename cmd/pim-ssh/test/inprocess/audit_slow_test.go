//go:build slow

package inprocess

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// The attacker has the disk, the identity and the log key of b2.
func TestAuditIdentifiesOneCompromisedBrokerOfThree(t *testing.T) {
	three := startThreeBrokers(t)
	honest := three.newAuditLog()
	before := len(honest.leaves)
	withdrawn := three.plainRequest("erin")
	honest.file(withdrawn)
	other := honest.fork(before)
	other.file(three.plainRequest("erin"))
	longer := honest.fork(len(honest.leaves))
	longer.file(three.request("bob", func(r *statement.Request) { r.Role = "root" }))
	shorter := honest.fork(before)

	for does, c := range map[string]struct {
		log   *auditLog
		key   string // whose key signs b2's checkpoint
		down  bool
		code  int
		named string
	}{
		"is honest":           {honest, "b2", false, 0, ""},
		"is one event behind": {shorter, "b2", false, 0, ""},
		"does not answer":     {honest, "b2", true, 8, "broker b2 is not responding"},
		"is one event ahead":  {longer, "b2", false, 8, "only b2 signed"},
		"forks its log":       {other, "b2", false, 1, "the audit log of b2: checkpoint: one of the first"},
		"signs with another key": {honest, "none", false, 1,
			"the audit log of b2: checkpoint: not signed by any broker's log key"},
		"shows another broker's signature": {other, "b1", false, 1, "broker b2 serves a checkpoint that broker b1 signed"},
		"shows no record at all": {nil, "b2", false, 1,
			"the audit log of b2: cannot read the broker's checkpoint"},
	} {
		t.Run(does, func(t *testing.T) {
			three.logs["none"] = brokertest.Key(t)
			three.down["b2"] = c.down
			honest.publish(three.dirs["b1"], three.logs["b1"])
			honest.publish(three.dirs["b3"], three.logs["b3"])
			three.must(os.RemoveAll(three.dirs["b2"]))
			if c.log != nil {
				c.log.publish(three.dirs["b2"], three.logs[c.key])
			}
			out, stderr, code := three.user("frank").Run("audit", "verify")
			if code != c.code || !strings.Contains(stderr, c.named) {
				t.Errorf("exit %d, want %d and %q\n%s%s", code, c.code, c.named, out, stderr)
			}
			for _, name := range []string{"b1", "b3"} {
				if c.code == 0 && !strings.Contains(out, name+": verified: ") {
					t.Errorf("%s was not found sound\n%s%s", name, out, stderr)
				}
			}
		})
	}
}
