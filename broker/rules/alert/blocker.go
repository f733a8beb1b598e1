package alert

import (
	"fmt"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
)

// observeBlockerRefusal raises an alert when brokers refuse a message because a blocker exceeded its rights or its
// limit. A blocker is a credential, such as an HR system's, that can only block users.
//
// The refusal means that either a user who left still has access, or the blocker's key is stolen. Such systems retry,
// so the same refusal counts only once an hour.
func (d *Detector) observeBlockerRefusal(e *event.StatementRefused) {
	if !strings.HasPrefix(string(e.Why.Code), "blocker-") {
		return
	}
	key := fmt.Sprintf("%s %q %d", e.Why.Code, e.Why.Args, d.Now/hour)
	d.Today[key]++
	if d.Today[key] == 1 {
		next := fmt.Sprintf(`block any remaining leavers yourself; if the key may be stolen: pim-ssh block %s --why "…"`, e.Person)
		d.occurred(policy.BlockerRefused, Alert{Person: e.Person, Next: next}, "%s", e.Why)
	}
}
