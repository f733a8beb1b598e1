package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// ActOn returns the command that applies the on_alert action of a grant's role. The command is idempotent.
func ActOn(alert event.GrantAlert, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: ActOnAlert, Alert: alert}
}

func (t *transition) actOnAlert(alert event.GrantAlert) {
	r := t.state.requests[alert.Grant.Stem()]
	if r == nil || r.Grant == nil || slices.Contains(r.Alerted, alert.Rule) {
		return
	}
	action := t.chain.Current().Roles[r.Body.Role].OnAlert[alert.Rule]
	if action == "" || (action == policy.DemandReview && t.state.openReviews(r.Requester(), true) >= MaxOpen) {
		return
	}

	t.addEvent(&event.GrantAlerted{GrantAlert: alert, Action: action})
	if action != policy.EndGrant {
		return
	}

	for _, live := range t.continuations(r) {
		why := t.reasonFor(broker.Refuse(broker.Denied, "alert-ends-grant", r.Body.Role, alert.Rule))
		t.addEvent(&event.GrantRevoked{Grant: live.Grant.ID, Why: why})
		t.endExtensions(live.Grant.ID, "", func(broker.GrantID) broker.Reason { return why })
	}
}

func (s *State) applyAlert(e *event.GrantAlerted) {
	s.changeRequest(e.Grant.Stem(), func(r *Request) {
		r.Alerted = append(slices.Clip(r.Alerted), e.Rule)
		if _, open := s.reviews[e.Grant]; e.Action == policy.DemandReview && !open {
			s.reviews[e.Grant] = review{broker.Review{Grant: e.Grant, Person: r.Body.Person, Role: r.Body.Role,
				At: r.FiledAt, Reason: r.Body.Reason, Alert: e.Rule}, r.SignIn}
		}
	})
}

// logNotice logs an operator's or auditor's acknowledgement of alerts, test notification, or announcement of a
// break-glass drill.
//
// These events need not change the state. Alerts and notifications are computed from the audit log, and a drill's
// sessions await review like any other break-glass session.
func (t *transition) logNotice(e event.Event) error {
	if err := t.requireOperatorOrAuditor(); err != nil {
		return err
	}
	t.addEvent(e)
	return nil
}
