package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Urgency classifies commands by whether brokers still accept them in an emergency. The table shows this for the two
// kinds of emergency. The "reserve" is disk space that brokers set aside for when their disks are almost full.
//
//	          disks almost full                policy expired or forked
//	Routine   no                               no
//	Recovery  yes                              no, except revisions and the leader's own commands
//	Notice    while half the reserve is left   yes
//	Urgent    yes                              yes
//
// The Recovery level exists for admins who get their rights by requesting a role, and so need a grant before they can
// fix the emergency. It covers each step towards that grant: stewards renew the policy, and then the admin role is
// requested and approved.
type Urgency int

// The levels of Urgency. The zero value is Routine, which is refused in every emergency. That is the safe default for
// an unclassified command, which could lead to access.
const (
	Routine  Urgency = iota // an ordinary command, which could lead to someone getting access
	Recovery                // helps an admin to get the grant that they need for Urgent commands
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

// urgency returns the Urgency of a kind of command. The body is needed only for requests and decisions.
//
// While the policy is expired, Decide uses the result to choose which signed messages to accept. If you change which
// messages those are, brokers will log different events, so the change needs a new rules version.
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
	case AdoptPolicy, SetProviderKeys, ResealFactors:
		// SetProviderKeys and ResealFactors keep SSO and TOTP working. Approvers may need those to approve a request
		// for an admin role.
		return Recovery
	default:
		return Routine
	}
}
