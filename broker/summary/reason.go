package summary

import (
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
		return e.Why.String()
	case *event.RequestExpired:
		return e.Why.String()
	}
	return ""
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
	case *event.HostReported:
		var report statement.Report
		if statement.DecodeStrict(e.Proof.Payload, &report) == nil && report.What == statement.SessionRefused {
			return report.Why
		}
	}
	return Reason(ev)
}
