package blocklist

import (
	"os/exec"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

func TestRootCanRemoveKeyBlockLeftByEarlierDeployment(t *testing.T) {
	for id, isListed := range map[string]bool{"block_not_lifted": true, "block_forgotten": false} {
		t.Run(id, func(t *testing.T) {
			h := newHost(t)
			h.revise(nil)
			h.take(h.sign("dave", false, 0))
			h.Deployment = brokertest.New(t, func(doc *policy.Document) {
				if isListed {
					doc.People["bob"] = policy.PersonEntry{Account: "bob", Keys: []statement.Key{h.bob}}
				}
			})
			h.reboot()
			if isListed {
				h.take(h.sign("dave", false, 10))
				h.take(h.sign("dave", true, 20))
			}
			alice := h.keyOf("alice")
			h.must(h.List.Take(h.Chain, alice, h.signOf("dave", "alice", alice, false, 0)))
			h.Complete(true)
			h.sync()
			h.wantFindings(id)

			hint := h.Findings()[0].Next
			if !strings.Contains(hint, "earlier deployment") || len(hint) > hoststate.MaxFindingText {
				t.Errorf("operators do not see the way out in these %d bytes: %s", len(hint), hint)
			}
			h.must(exec.Command("sed", "-i", "/ bob /d", h.files[0].path, h.files[1].path).Run()) // as in the manual
			h.start(h.config)
			if h.listsBob() {
				t.Fatalf("the key is still blocked after: %s", hint)
			}
			if h.CheckSigners("", []statement.Key{alice}) == nil {
				t.Error("another block was removed too")
			}
			h.Complete(false)
			h.ahead += repairShownFor
			h.wantFindings()
		})
	}
}
