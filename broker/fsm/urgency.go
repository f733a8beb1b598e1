package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Urgency says in which emergencies a command still works.
//
//	          disks almost full                policy expired or forked
//	Routine   no                               no
//	Recovery  yes                              no, except revisions and the leader's own commands
//	Notice    while half the reserve is left   yes
//	Urgent    yes                              yes
//
// An admin still needs their grant in an emergency. Each step towards that grant is therefore Recovery: stewards renew
// the policy, and then the admin role is requested and approved.
type Urgency int

// Routine is the zero value and the first to be refused, because an unknown command could lead to access.
const (
	Routine  Urgency = iota // could lead to access
	Recovery                // admins may need this command before they can send an Urgent command
	Notice                  // does not change access and may be frequent, like a host's report
	Urgent                  // takes access away, changes the brokers, or frees disk space
)

// UrgencyOf returns the urgency of a command.
func (s *State) UrgencyOf(c Command) Urgency {
	switch c.Kind {
	case FileRequest:
		return s.urgency(c.Kind, bodyOf[statement.Request](c.Proof))
	case FileDecision:
		return s.urgency(c.Kind, bodyOf[statement.Decision](c.Proof))
	default:
		return s.urgency(c.Kind, nil)
	}
}

// urgency classifies a command by the emergencies in which it still works. The body is needed only for requests and
// decisions. Decide uses this function too, so changing which signed messages work under an expired policy requires a
// new rules version.
func (s *State) urgency(kind CommandKind, body statement.Body) Urgency {
	switch body := body.(type) {
	case statement.Request:
		if body.Admin != "" {
			return Recovery
		}
	case statement.Decision:
		if body.Verdict == statement.Deny {
			return Urgent
		}
		if r := s.requests[broker.StemOf(body.Request)]; r != nil {
			return s.urgency(FileRequest, r.Body)
		}
	}

	switch kind {
	case EndAccess, BlockKeys, BlockSubject, RemoveHost, Tick, ChangeCluster, BeginEpoch, ReviewGrant, ActOnAlert,
		ArchiveRecord:
		return Urgent
	case ReportHost, DropHosts, AcknowledgeAlerts, ReviewEligibility, SendTestMessage, AnnounceDrill, WarnOfDisk,
		SumRefusals, RaiseRules:
		return Notice
	case AdoptPolicy, SetProviderKeys, ResealFactors: // SetProviderKeys and ResealFactors keep approvers' SSO and TOTP working.
		return Recovery
	default:
		return Routine
	}
}
