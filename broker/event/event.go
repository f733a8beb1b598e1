package event

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Version is the only event encoding this code understands.
const Version = 1

// Header stands first in every event.
type Header struct {
	V     int              `json:"v"`
	Index uint64           `json:"index"` // its place in the record, from 0
	At    statement.Time   `json:"at"`    // State.Now once the event is applied
	Kind  broker.EventKind `json:"kind"`
}

// Head returns the header itself.
func (h Header) Head() Header { return h }

func (h *Header) stamp(with Header) { *h = with }

// Event is one thing that happened: a pointer to a type that kinds.go lists. Nobody changes it once Decide has returned
// it. Its encoding is a leaf of the audit log: golden files freeze the field order.
type Event interface {
	// Head returns the version, index, time and kind.
	Head() Header
	// stamp sets the head; see Stamp.
	stamp(with Header)
}

// Stamp sets an event's head. Only the state machine stamps events, when it decides them.
func Stamp(e Event, index uint64, at statement.Time) {
	e.stamp(Header{V: Version, Index: index, At: at, Kind: kindOf(e)})
}

// RequestFiled: somebody requested a role.
type RequestFiled struct {
	Header  `json:",embed"`
	Request broker.RequestID      `json:"request"`
	Person  statement.Person      `json:"person"`
	Role    statement.RoleName    `json:"role"`
	Checks  broker.ProposerChecks `json:"judged,omitzero"`
	Proof   statement.Proof       `json:"proof"`
}

// DecisionFiled: an approver said yes or no.
type DecisionFiled struct {
	Header  `json:",embed"`
	Request broker.RequestID      `json:"request"`
	Person  statement.Person      `json:"person"` // the approver
	Verdict statement.Verdict     `json:"verdict"`
	Checks  broker.ProposerChecks `json:"judged,omitzero"`
	Proof   statement.Proof       `json:"proof"`
}

// RequestApproved: the quorum is complete. GrantOpened follows.
type RequestApproved struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
}

// RequestDenied: one denial ends a request.
type RequestDenied struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Person  statement.Person `json:"person"` // who denied
}

// RequestWithdrawn: the requester took it back.
type RequestWithdrawn struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Person  statement.Person `json:"person"`
	Proof   statement.Proof  `json:"proof"`
}

// RequestExpired: nobody answered in time, or the request can no longer become a grant.
type RequestExpired struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Why     broker.Reason    `json:"why,omitzero"` // if something else than time ended it
}

// GrantOpened: the dossier proves a grant. One CertificateIssued for each of its keys follows.
type GrantOpened struct {
	Header `json:",embed"`
	By     statement.Hash `json:"by"` // the decision, request or policy that completed the quorum
	Grant  broker.Grant   `json:"grant"`
}

// GrantReturned: the holder gave it back.
type GrantReturned struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// GrantRevoked: somebody else ended the grant, or the policy that was just adopted no longer allows it.
type GrantRevoked struct {
	Header `json:",embed"`
	Grant  broker.GrantID        `json:"grant"`
	Person statement.Person      `json:"person,omitzero"` // none when the policy revoked it
	Why    broker.Reason         `json:"why"`
	Checks broker.ProposerChecks `json:"judged,omitzero"` // what the proposer of its start checked
	Proof  *statement.Proof      `json:"proof"`           // null when the policy did, or with the grant that it extends
}

// GrantLapsed: the grant's window is over. The event only notes it: hosts and certificates end the window by themselves.
type GrantLapsed struct {
	Header `json:",embed"`
	Grant  broker.GrantID `json:"grant"`
}

// CertificateIssued: a certificate for this key may be signed. Its serial number is this event's index.
type CertificateIssued struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Key    statement.Key    `json:"key"`
	Proof  *statement.Proof `json:"proof"` // the certificate statement; null when the request named the key
}

// PolicyAdopted: a new revision is in force.
type PolicyAdopted struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Rules    int             `json:"rules,omitzero"`    // only in the first: in force from here on
	Founding uint64          `json:"founding,omitzero"` // only in the first: its brokers found the cluster
	Proof    statement.Proof `json:"proof"`

	// From rules 7 on, under a policy with stewards.delay.
	Announced statement.Time   `json:"announced,omitzero"`  // since when it had waited
	StoppedBy statement.Person `json:"stopped_by,omitzero"` // it changes nothing: this steward stopped the waiting one
	Overtakes bool             `json:"overtakes,omitzero"`  // it did not wait, and the stewards' waiting revision is discarded
}

// PolicyAnnounced: the next revision waits for its delay. PolicyAdopted follows, unless another revision with its
// number is adopted before.
type PolicyAnnounced struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	From     statement.Time  `json:"from"` // when it comes into force
	Proof    statement.Proof `json:"proof"`

	// From rules 7 on: who signed it. It is empty if custodians did, in place of the stewards.
	Stewards []statement.Person `json:"stewards,omitempty"`
}

// PolicyForked: the stewards signed two policies with the same number. Brokers grant nothing until a later revision is
// adopted. Only rules before 9 record it.
type PolicyForked struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Proof    statement.Proof `json:"proof"` // the one that is not in force
}

// HostEnrolled: a machine joined with the token of an operator or a pool.
type HostEnrolled struct {
	Header `json:",embed"`
	Host   statement.HostName    `json:"host"`
	Checks broker.ProposerChecks `json:"judged,omitzero"` // in a pool
	Proof  statement.Proof       `json:"proof"`
}

// HostReported: a host reported what it saw.
type HostReported struct {
	Header `json:",embed"`
	Host   statement.HostName `json:"host"`
	Missed uint64             `json:"missed,omitzero"` // sequence numbers that never arrived: withheld or lost
	Proof  statement.Proof    `json:"proof"`
}

// BrokerAdded: an operator made a broker a member, or gave a vote to a member that had none.
type BrokerAdded struct {
	Header   `json:",embed"`
	Broker   statement.BrokerName `json:"broker"`
	Disk     statement.Disk       `json:"disk"`
	Watching bool                 `json:"watching"`
	Person   statement.Person     `json:"person"`
	Proof    statement.Proof      `json:"proof"`
}

// BrokerRemoved: an operator removed a broker's disk from the cluster for ever.
type BrokerRemoved struct {
	Header `json:",embed"`
	Broker statement.BrokerName `json:"broker"`
	Disk   statement.Disk       `json:"disk,omitzero"` // none: the one it had when the cluster was founded
	Person statement.Person     `json:"person"`
	Proof  statement.Proof      `json:"proof"`
}

// RulesRaised: every later event is decided under these rules.
type RulesRaised struct {
	Header `json:",embed"`
	Rules  int              `json:"rules"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// StatementRefused: the rules refuse a fresh, authentic statement of a person or host.
type StatementRefused struct {
	Header    `json:",embed"`
	Hash      statement.Hash        `json:"hash"`
	Statement statement.Kind        `json:"statement"`
	Person    statement.Person      `json:"person,omitzero"`
	Host      statement.HostName    `json:"host,omitzero"`
	Error     broker.Kind           `json:"error"`
	Why       broker.Reason         `json:"why"`
	Hint      *string               `json:"hint,omitzero"` // by rules 4 only; later ones have it by the code in Why
	Checks    broker.ProposerChecks `json:"judged,omitzero"`
	Proof     statement.Proof       `json:"proof"`
}

// EpochBegun: the deployment continues from a copy of its record. The events that follow at once end every grant and
// request from before. Its time is the operator's, and may be earlier than that of the events before it.
type EpochBegun struct {
	Header `json:",embed"`
	Epoch  uint64           `json:"epoch"`
	Rules  int              `json:"rules"` // in force from here on
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// GrantStarted: a grant that was requested for a later moment was checked again, and its window has begun.
type GrantStarted struct {
	Header `json:",embed"`
	Grant  broker.GrantID        `json:"grant"`
	Checks broker.ProposerChecks `json:"judged,omitzero"` // what the proposer checked, if the role has hours
}

// GrantReviewed: somebody reviewed what was done under an emergency grant.
type GrantReviewed struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Person statement.Person `json:"person"`       // the reviewer
	Own    bool             `json:"own,omitzero"` // the reviewer held the grant
	Proof  statement.Proof  `json:"proof"`
}

// EntryReviewed: somebody reviewed what was done by break-glass, or by root at a host's console.
type EntryReviewed struct {
	Header  `json:",embed"`
	Host    statement.HostName `json:"host"`
	Session string             `json:"session"`         // the host's name for it
	Report  statement.Hash     `json:"report,omitzero"` // of the entry, if the review has a span
	Person  statement.Person   `json:"person"`          // the reviewer
	Own     bool               `json:"own,omitzero"`    // the reviewer is one of the custodians
	Proof   statement.Proof    `json:"proof"`
}

// RenewalAsked: somebody asks the stewards for a later end of an eligibility.
type RenewalAsked struct {
	Header `json:",embed"`
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	Until  statement.Time     `json:"until"`
	Proof  statement.Proof    `json:"proof"`
}

// FactorEnrolled: a person enrolled a new seed for their codes.
type FactorEnrolled struct {
	Header `json:",embed"`
	Person statement.Person      `json:"person"`
	Checks broker.ProposerChecks `json:"judged"`
	Proof  statement.Proof       `json:"proof"`
}

// FactorReset: an operator deleted a person's seed.
type FactorReset struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"` // the operator
	Of     statement.Person `json:"of"`
	Proof  statement.Proof  `json:"proof"`
}

// HostRemoved: an operator removed a host. Its name is free again.
type HostRemoved struct {
	Header `json:",embed"`
	Host   statement.HostName    `json:"host"`
	Person statement.Person      `json:"person"`
	Checks broker.ProposerChecks `json:"judged,omitzero"`
	Proof  statement.Proof       `json:"proof"`
}

// KeysBlocked: brokers refuse these keys of a person from now on. The ends of what the keys signed follow.
type KeysBlocked struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"` // who blocked them
	Of     statement.Person `json:"of"`
	Proof  statement.Proof  `json:"proof"`
}

// KeysUnblocked: a steward lifted a block.
type KeysUnblocked KeysBlocked

// AlertsAcknowledged: somebody has looked at alerts.
type AlertsAcknowledged struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// EligibilityReviewed: a reviewer answered whether people should stay eligible.
type EligibilityReviewed AlertsAcknowledged

// NotifyTested: an operator asked for a test message to each address.
type NotifyTested AlertsAcknowledged

// DrillAnnounced: an operator or an auditor said that custodians are about to test break-glass on a host.
type DrillAnnounced AlertsAcknowledged

// RecordArchived: an operator said that the first events are in the archive, and that brokers may drop them.
type RecordArchived AlertsAcknowledged

// GrantAlerted: the leader found an alert on which the grant's role acts. For an end, GrantRevoked follows.
type GrantAlerted struct {
	Header     `json:",embed"`
	GrantAlert `json:",embed"`
	Action     policy.AlertAction `json:"action"`
}

// GrantAlert is the leader's word that a rule fired for a grant. It can only take access away.
type GrantAlert struct {
	Grant broker.GrantID   `json:"grant"`
	Rule  policy.AlertRule `json:"rule"`
}
