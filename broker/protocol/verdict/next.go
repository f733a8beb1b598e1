package verdict

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	checkHostLogs = "see the sshd and sudo logs on HOST for that time, and journalctl -u pim-hostd for the cause"
	checkRecorder = "run pim-hostd doctor on HOST, and see its sshd and sudo logs for that time"
	checkBrokers  = "check pim-ssh cluster status, then try again"
	verifyLog     = "run pim-ssh audit verify"
)

// NextForRemovedHost replaces any advice to wait for a host or to check its connection, if it is no longer enrolled.
const NextForRemovedHost = "the host is no longer enrolled, so see its own logs for that time"

// nextSteps holds the advice shown to users for each cause of an "incomplete" verdict. HOST is replaced with the name
// of the host concerned.
var nextSteps = map[Code]string{
	"running":            "check the connection with pim-ssh host show HOST, and try again after the grant or session has ended",
	"end-unconfirmed":    "check pim-ssh host show HOST, then try again",
	"host-silent":        "check pim-ssh host show HOST, then try again",
	"reports-missing":    checkHostLogs,
	"grant-missing":      checkHostLogs,
	"restored":           "see your SIEM export or notifications, and the hosts' own logs, for that time",
	"summed":             "see the sshd and sudo logs on HOST for that time, and consider a higher daily_budget",
	"unconfirmed":        "ask a steward to confirm it",
	"hosts-unknown":      "run pim-ssh audit grants with access to the archive, to check every host",
	"period-not-covered": "choose an earlier period, or use a newer copy of the audit log",

	"unrecorded": checkRecorder,
	"gap":        checkRecorder,
	"cut":        "check pim-ssh host show HOST, because it sends the rest when it reconnects",
	"unanchored": "check pim-ssh host show HOST, then try again",
	"missing":    "check pim-ssh cluster status, because a broker that is down may have the chunks",
	"expired":    "look for an evidence folder that was written before then",
	"elsewhere":  "run pim-ssh audit play --host HOST for that time",
	"unreadable": "use --identity with the secret key of a recipient",

	"broker-not-compared": "try again when all brokers can be asked",
	"few-checkpoints":     "write the folder again when all brokers can be asked",
	"tail-unconfirmed":    checkBrokers,
	"newest-missing":      checkBrokers,
	"index-unconfirmed":   "use --no-index to scan the audit log instead",
	"events-not-checked":  "run pim-ssh audit verify with access to the archive",
	"log-not-read":        "ask an auditor to run pim-ssh audit grants",
}

// withNext fills in the default next step for the reason's code, if the reason is "incomplete" and has no next step
// yet.
func (r Reason) withNext() Reason {
	if r.State == Incomplete && r.Next == "" {
		step := cmp.Or(nextSteps[r.Code], verifyLog)
		r.Next = strings.ReplaceAll(step, "HOST", string(r.Host))
		if r.Host == "" {
			r.Next = strings.NewReplacer("on HOST", "on the hosts", "show HOST", "list").Replace(step)
		}
	}
	return r
}

// String formats the reason for users: its text, the host and the time if the text lacks them, and the next step. The
// result may quote hosts and brokers, so the caller must escape it.
func (r Reason) String() string {
	var where []string
	if !strings.Contains(r.Text, string(r.Host)) {
		where = append(where, "on "+string(r.Host))
	}
	switch {
	case r.From != 0 && strings.Contains(r.Text, r.From.String()), r.Until != 0 && strings.Contains(r.Text, r.Until.String()):
	case r.From != 0 && r.Until != 0:
		where = append(where, fmt.Sprintf("between %s and %s", r.From, max(r.From, r.Until)))
	case r.From != 0:
		where = append(where, "since "+r.From.String())
	case r.Until != 0:
		where = append(where, "before "+r.Until.String())
	}

	text := r.Text
	if len(where) > 0 {
		text += " (" + strings.Join(where, ", ") + ")"
	}
	if r.Next != "" {
		text += "; " + r.Next
	}
	return text
}
