package summary

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Reason returns what a person wrote into the statement.
func Reason(event broker.Event) string {
	switch e := event.(type) {
	case *broker.RequestFiled:
		return Body[statement.Request](e.Proof).Reason
	case *broker.DecisionFiled:
		return Body[statement.Decision](e.Proof).Reason
	case *broker.GrantReviewed:
		return Body[statement.Review](e.Proof).Reason
	case *broker.EntryReviewed:
		return Body[statement.Review](e.Proof).Reason
	case *broker.AlertsAcknowledged:
		return Body[statement.Acknowledgement](e.Proof).Reason
	case *broker.EligibilityReviewed:
		return Body[statement.Attestation](e.Proof).Reason
	case *broker.GrantRevoked:
		return e.Why.String()
	case *broker.RequestExpired:
		return e.Why.String()
	}
	return ""
}

// listedReason is Reason, with the events whose why is empty in the JSON of release 0.1.0.
func listedReason(event broker.Event) string {
	switch e := event.(type) {
	case *broker.RequestWithdrawn:
		return Body[statement.End](e.Proof).Reason
	case *broker.GrantReturned:
		return Body[statement.End](e.Proof).Reason
	case *broker.RenewalAsked:
		return Body[statement.Renewal](e.Proof).Reason
	case *broker.FactorReset:
		return Body[statement.Factor](e.Proof).Reason
	case *broker.HostReported:
		var report statement.Report
		if statement.DecodeStrict(e.Proof.Payload, &report) == nil && report.What == statement.SessionRefused {
			return report.Why
		}
	}
	return Reason(event)
}
