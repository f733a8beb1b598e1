package summary

import (
	"math"
	"regexp"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Reason returns what a person wrote into the statement.
func Reason(ev event.Event) string {
	switch e := ev.(type) {
	case *event.RequestFiled:
		return Body[statement.Request](e.Proof).Reason
	case *event.DecisionFiled:
		return Body[statement.Decision](e.Proof).Reason
	case *event.RevisionDeclined:
		return Body[statement.Decision](e.Proof).Reason
	case *event.GrantReviewed:
		return Body[statement.Review](e.Proof).Reason
	case *event.EntryReviewed:
		return Body[statement.Review](e.Proof).Reason
	case *event.AlertsAcknowledged:
		return Body[statement.Acknowledgement](e.Proof).Reason
	case *event.EligibilityReviewed:
		return Body[statement.Attestation](e.Proof).Reason
	case *event.GrantRevoked:
		if e.Proof != nil {
			return e.Why.String()
		}
		return endReason(e.Why)
	case *event.RequestExpired:
		return endReason(e.Why)
	}
	return ""
}

// foreignKey matches the refusal key-foreign by its words, because rules 4 recorded no codes. Do not reword it:
// these words are in the audit logs of release 0.1.0.
var foreignKey = regexp.MustCompile(`the \w+ statement names (\S+) but key (\S+) is not theirs`)

// endReason words why the rules ended a request or a grant. They accepted its statements before, so a key that is
// foreign now was removed, and not forged.
func endReason(why broker.Reason) string {
	worded := why.WordedBy(math.MaxInt, map[broker.Code]broker.Wording{
		"key-foreign": {Text: "a policy change removed {person} or their key {key}"}})
	return foreignKey.ReplaceAllString(worded.Text, "a policy change removed $1 or their key $2")
}

// listedReason is Reason, with the events whose why is empty in the JSON of release 0.1.0.
func listedReason(ev event.Event) string {
	switch e := ev.(type) {
	case *event.RequestWithdrawn:
		return Body[statement.End](e.Proof).Reason
	case *event.GrantReturned:
		return Body[statement.End](e.Proof).Reason
	case *event.RenewalAsked:
		return Body[statement.Renewal](e.Proof).Reason
	case *event.FactorReset:
		return Body[statement.Factor](e.Proof).Reason
	}
	return Reason(ev)
}
