package notify

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

const digestLines = 10 // maximum number of notifications in one digest

var results = map[broker.EventKind]string{"GrantOpened": "granted", "RequestDenied": "denied",
	"RequestWithdrawn": "withdrawn", "RequestExpired": "expired", "GrantRevoked": "revoked",
	"GrantReturned": "cancelled", "GrantLapsed": "over"}

var verdicts = map[statement.Verdict]string{statement.Approve: "approved", statement.Deny: "denied"}

func notesOf(batch []message) []note {
	notes := make([]note, len(batch))
	for i, m := range batch {
		notes[i] = m.note()
	}
	return notes
}

func (m message) note() note {
	n := note{preview: m.title(), mentions: m.mentions, link: m.link, severity: m.Severity, id: m.ID, at: m.At}
	if m.Kind != "RequestFiled" && m.Kind != kindFallback {
		n.lines = append(n.lines, line{text: m.Sentence()})
	}
	if m.link == "" {
		n.lines = append(n.lines, line{label: "reason: ", text: cmp.Or(m.Why, m.denial)}, line{label: "ticket: ", text: m.Ticket})
	} else {
		// This message has an approval link. Break any URLs in the requester's text, so that the requester cannot put a
		// fake link next to ours.
		inert := strings.NewReplacer("://", "[:]//")
		n.lines = append(n.lines, line{label: "reason (written by the requester): ", text: inert.Replace(m.Why)},
			line{label: "ticket (written by the requester): ", text: inert.Replace(m.Ticket)})
	}

	n.lines = append(n.lines, line{"extends: ", m.extends, true}, line{"next: ", m.Next, true},
		line{"or in your browser: ", m.webCommand, true})
	if m.Kind == summary.KindAlert {
		n.lines = append(n.lines, line{"rule: ", m.Detail, true})
	}
	if m.passkey != "" {
		n.lines = append(n.lines, line{"passkey: ", m.passkey, true},
			line{"if the user did not do this: ", "pim-ssh block " + m.Actor + ` --why "…"`, true})
	}
	if m.link != "" {
		n.lines = append(n.lines, line{text: "or approve or deny it at this link, and do not trust any other link in " +
			"this message:", ours: true})
	}
	return n
}

// title returns a one-line summary of the message. It contains names, but no free text from users or hosts.
func (m message) title() string {
	hosts := summary.Some(m.Scope(), ", ")
	access := fmt.Sprintf("%s on %s", summary.Granted(m.Role, m.CommandAs), cmp.Or(hosts, summary.AdminScope))
	if m.extends != "" {
		access = "an extension of " + access
	}

	switch topic := topics[m.Kind]; {
	case m.Kind == kindTest:
		return "test notification from " + m.Actor
	case m.Kind == kindProposed || m.Kind == kindDeclined:
		return m.Sentence()
	case topic == alerts:
		return m.alertTitle(cmp.Or(string(m.Person), hosts, string(m.Role)))
	case m.Kind == kindFallback:
		return fmt.Sprintf("%s is still waiting for %s for %s; %s can now approve or deny it", m.Person, access, m.Duration.Text(),
			summary.Some(m.standIns, ", "))
	case topic == requests:
		return fmt.Sprintf("%s requests %s for %s", m.Actor, access, m.Duration.Text())
	case m.passkey != "" && m.Kind == "StatementRefused":
		return fmt.Sprintf("the brokers refused a message signed by a passkey of %s", m.Actor)
	case m.passkey != "":
		return fmt.Sprintf("a passkey of %s %s %s for %s", m.Actor,
			cmp.Or(results[m.Kind], verdicts[statement.Verdict(m.Detail)]), access, m.Person)
	case m.Kind == "GrantReturned" && m.CommandAs != "":
		return fmt.Sprintf("%s for %s has ended", access, m.Person)
	case topic != "":
		return m.outcomeTitle(fmt.Sprintf("%s for %s is %s", access, m.Person, results[m.Kind]))
	default:
		return string(m.Kind)
	}
}

func (m message) alertTitle(about string) string {
	if m.Drill {
		return fmt.Sprintf("%s: break-glass drill, started on %s", m.Severity, about)
	}
	return strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", m.Severity, alert.Title(policy.AlertRule(m.Detail)), about), ": ")
}

// outcomeTitle returns the title for a request's outcome, including who decided it.
func (m message) outcomeTitle(outcome string) string {
	by := ""
	if m.Kind == "GrantOpened" && len(m.approvedBy) > 0 {
		by = " by " + summary.Some(m.approvedBy, ", ")
	} else if m.Kind != "GrantOpened" && m.Actor != "" {
		by = " by " + m.Actor
	}
	switch {
	case topics[m.Kind] != outcomes || m.toRequester:
		return outcome + by
	case by == "":
		return "no longer pending: " + outcome
	default:
		return "already handled" + by + ": " + outcome
	}
}
