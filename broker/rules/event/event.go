package event

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Version is the only event encoding this code understands.
const Version = 1

// Header holds the fields that every event begins with.
type Header struct {
	V     int              `json:"v"`
	Index uint64           `json:"index"` // position in the audit log, from 0
	At    statement.Time   `json:"at"`    // the state machine's time (State.Now) after this event is applied
	Kind  broker.EventKind `json:"kind"`
}

// Head returns the header itself.
func (h Header) Head() Header { return h }

func (h *Header) stamp(with Header) { *h = with }

// Event is one entry in the audit log. It is a pointer to a type that kinds.go lists, and must not be modified after
// Decide returns it. An event's encoding is a leaf of the log's Merkle tree, so golden files freeze the field order.
type Event interface {
	// Head returns the version, index, time and kind.
	Head() Header
	// stamp sets the event's header; see Stamp.
	stamp(with Header)
}

// Stamp fills in an event's Header. Only the state machine calls it, when it creates the event.
func Stamp(e Event, index uint64, at statement.Time) {
	e.stamp(Header{V: Version, Index: index, At: at, Kind: kindOf(e)})
}

// RequestFiled records that a user requested a role.
type RequestFiled struct {
	Header  `json:",embed"`
	Request broker.RequestID      `json:"request"`
	Person  statement.Person      `json:"person"`
	Role    statement.RoleName    `json:"role"`
	Checks  broker.ProposerChecks `json:"judged,omitzero"`
	Proof   statement.Proof       `json:"proof"`
}

// DecisionFiled records an approver's approval or denial.
type DecisionFiled struct {
	Header  `json:",embed"`
	Request broker.RequestID      `json:"request"`
	Person  statement.Person      `json:"person"` // the approver
	Verdict statement.Verdict     `json:"verdict"`
	Checks  broker.ProposerChecks `json:"judged,omitzero"`
	Proof   statement.Proof       `json:"proof"`
}

// RequestApproved records that a request has enough approvals. GrantOpened follows.
type RequestApproved struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
}

// RequestDenied records that a request was denied. A single denial is enough.
type RequestDenied struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Person  statement.Person `json:"person"` // the user who denied the request
}

// RequestWithdrawn records that the requester withdrew a request.
type RequestWithdrawn struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Person  statement.Person `json:"person"`
	Proof   statement.Proof  `json:"proof"`
}

// RequestExpired records that a request was not answered in time, or can no longer become a grant.
type RequestExpired struct {
	Header  `json:",embed"`
	Request broker.RequestID `json:"request"`
	Why     broker.Reason    `json:"why,omitzero"` // why the request expired early; empty if it simply timed out
}

// GrantOpened records a new grant. It is followed by one CertificateIssued for each of the grant's keys.
type GrantOpened struct {
	Header `json:",embed"`
	By     statement.Hash `json:"by"` // hash of the approval, request or policy revision that caused the grant to open
	Grant  broker.Grant   `json:"grant"`
}

// GrantReturned records that a grant's holder ended it early.
type GrantReturned struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// GrantRevoked records that someone other than the holder ended a grant, or that a new policy revision no longer allows
// it.
type GrantRevoked struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Person statement.Person `json:"person,omitzero"` // who revoked the grant; empty if a policy revision did
	Why    broker.Reason    `json:"why"`
	// Checks holds the results of the leader's checks, if the grant was revoked at its scheduled start.
	Checks broker.ProposerChecks `json:"judged,omitzero"`
	// Proof is nil if the policy revoked the grant, or if it ended together with the grant that it extends.
	Proof *statement.Proof `json:"proof"`
}

// GrantLapsed records that a grant expired. Expiry does not depend on this event: hosts and certificates enforce it
// themselves.
type GrantLapsed struct {
	Header `json:",embed"`
	Grant  broker.GrantID `json:"grant"`
}

// CertificateIssued allows brokers to sign a certificate for Key. Its serial number is this event's index.
type CertificateIssued struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Key    statement.Key    `json:"key"`
	Proof  *statement.Proof `json:"proof"` // the signed certificate request; nil if the access request named the key
}

// PolicyAdopted records that a new policy revision took effect.
type PolicyAdopted struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Rules    int             `json:"rules,omitzero"`    // first event only: the initial rules version
	Founding uint64          `json:"founding,omitzero"` // first event only: the revision that lists the initial brokers
	Proof    statement.Proof `json:"proof"`

	// The following fields are set from rules version 7 on, if the policy has stewards.delay.
	Announced statement.Time `json:"announced,omitzero"` // when the revision's delay began
	// StoppedBy is set if this revision only cancels a delayed revision. It names the steward who signed.
	StoppedBy statement.Person `json:"stopped_by,omitzero"`
	// Overtakes is true if another revision from the stewards was still waiting for its delay, and this revision
	// replaced it by taking effect at once.
	Overtakes bool `json:"overtakes,omitzero"`
}

// PolicyAnnounced records that the next revision will take effect after a delay. PolicyAdopted follows then, unless
// another revision with the same number is adopted first.
type PolicyAnnounced struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	From     statement.Time  `json:"from"` // when the revision takes effect
	Proof    statement.Proof `json:"proof"`

	// Stewards lists who signed the revision (from rules version 7). It is empty if custodians signed instead.
	Stewards []statement.Person `json:"stewards,omitempty"`
}

// PolicyForked records that the stewards signed two revisions with the same number. Brokers grant nothing until a later
// revision is adopted. This event is logged only before rules version 9.
type PolicyForked struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Proof    statement.Proof `json:"proof"` // the rival revision, which was not adopted
}

// HostEnrolled records that a host enrolled with an operator's or a pool's token.
type HostEnrolled struct {
	Header `json:",embed"`
	Host   statement.HostName    `json:"host"`
	Checks broker.ProposerChecks `json:"judged,omitzero"` // the leader's check of the source address; pool hosts only
	Proof  statement.Proof       `json:"proof"`
}

// HostReported records a host's signed report, for example of a login or a sudo command.
type HostReported struct {
	Header `json:",embed"`
	Host   statement.HostName `json:"host"`
	Missed uint64             `json:"missed,omitzero"` // how many earlier reports were withheld or lost
	Proof  statement.Proof    `json:"proof"`
}

// BrokerAdded records that an operator added a broker to the cluster, or promoted a non-voting broker to a voter.
type BrokerAdded struct {
	Header   `json:",embed"`
	Broker   statement.BrokerName `json:"broker"`
	Disk     statement.Disk       `json:"disk"`
	Watching bool                 `json:"watching"`
	Person   statement.Person     `json:"person"`
	Proof    statement.Proof      `json:"proof"`
}

// BrokerRemoved records that an operator permanently removed a broker's disk from the cluster.
type BrokerRemoved struct {
	Header `json:",embed"`
	Broker statement.BrokerName `json:"broker"`
	Disk   statement.Disk       `json:"disk,omitzero"` // zero means the disk that the broker had when the cluster was founded
	Person statement.Person     `json:"person"`
	Proof  statement.Proof      `json:"proof"`
}

// RulesRaised records that an operator raised the rules version. All later events are decided under the new version.
type RulesRaised struct {
	Header `json:",embed"`
	Rules  int              `json:"rules"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// StatementRefused records that a user's or host's message was refused, although it was recent and correctly signed.
type StatementRefused struct {
	Header    `json:",embed"`
	Hash      statement.Hash     `json:"hash"`
	Statement statement.Kind     `json:"statement"`
	Person    statement.Person   `json:"person,omitzero"`
	Host      statement.HostName `json:"host,omitzero"`
	Error     broker.Kind        `json:"error"`
	Why       broker.Reason      `json:"why"`
	// Hint is set only under rules version 4. Later versions derive the hint from the code in Why.
	Hint   *string               `json:"hint,omitzero"`
	Checks broker.ProposerChecks `json:"judged,omitzero"`
	Proof  statement.Proof       `json:"proof"`
}

// EpochBegun records that the deployment was restored from a backup of its audit log. It is followed by events that end
// all open grants and requests. Its timestamp comes from the operator's clock, so it may be earlier than the timestamps
// of the events before it.
type EpochBegun struct {
	Header `json:",embed"`
	Epoch  uint64           `json:"epoch"`
	Rules  int              `json:"rules"` // the rules version after the restore
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// GrantStarted records that a grant that was scheduled for later has now begun. Brokers have checked again that the
// policy still allows the grant.
type GrantStarted struct {
	Header `json:",embed"`
	Grant  broker.GrantID        `json:"grant"`
	Checks broker.ProposerChecks `json:"judged,omitzero"` // the leader's check of the time of day, if the role has allowed hours
}

// GrantReviewed records that a user reviewed the activity under an emergency grant.
type GrantReviewed struct {
	Header `json:",embed"`
	Grant  broker.GrantID   `json:"grant"`
	Person statement.Person `json:"person"`       // the reviewer
	Own    bool             `json:"own,omitzero"` // the user reviewed their own grant
	Proof  statement.Proof  `json:"proof"`
}

// EntryReviewed records the review of a break-glass session, or of a root login at a host's console.
type EntryReviewed struct {
	Header  `json:",embed"`
	Host    statement.HostName `json:"host"`
	Session string             `json:"session"` // the ID that the host gave to the session
	// Hash of the host's report of this session; set only if one review covers several sessions.
	Report statement.Hash   `json:"report,omitzero"`
	Person statement.Person `json:"person"`       // the reviewer
	Own    bool             `json:"own,omitzero"` // the reviewer is one of the custodians
	Proof  statement.Proof  `json:"proof"`
}

// RenewalAsked records that a user asked the stewards to extend their eligibility for a role.
type RenewalAsked struct {
	Header `json:",embed"`
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	Until  statement.Time     `json:"until"`
	Proof  statement.Proof    `json:"proof"`
}

// FactorEnrolled records that a user enrolled a new TOTP seed.
type FactorEnrolled struct {
	Header `json:",embed"`
	Person statement.Person      `json:"person"`
	Checks broker.ProposerChecks `json:"judged"`
	Proof  statement.Proof       `json:"proof"`
}

// FactorReset records that an operator deleted a user's TOTP seed.
type FactorReset struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"` // the operator
	Of     statement.Person `json:"of"`
	Proof  statement.Proof  `json:"proof"`
}

// HostRemoved records that an operator removed a host. The host's name can be reused.
type HostRemoved struct {
	Header `json:",embed"`
	Host   statement.HostName    `json:"host"`
	Person statement.Person      `json:"person"`
	Checks broker.ProposerChecks `json:"judged,omitzero"`
	Proof  statement.Proof       `json:"proof"`
}

// KeysBlocked records that brokers now refuse certain keys of a user. The events that follow end the requests and
// grants that those keys signed.
type KeysBlocked struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"` // who blocked the keys
	Of     statement.Person `json:"of"`
	Proof  statement.Proof  `json:"proof"`
}

// KeysUnblocked records that a steward unblocked keys.
type KeysUnblocked KeysBlocked

// AlertsAcknowledged records that an operator or auditor acknowledged alerts.
type AlertsAcknowledged struct {
	Header `json:",embed"`
	Person statement.Person `json:"person"`
	Proof  statement.Proof  `json:"proof"`
}

// EligibilityReviewed records a reviewer's decision on whether users should stay eligible.
type EligibilityReviewed AlertsAcknowledged

// NotifyTested records that an operator requested a test notification to each destination.
type NotifyTested AlertsAcknowledged

// DrillAnnounced records an operator's or auditor's notice that custodians are about to test break-glass on a host.
type DrillAnnounced AlertsAcknowledged

// RecordArchived records an operator's confirmation that the oldest events are archived, so brokers may delete them.
type RecordArchived AlertsAcknowledged

// GrantAlerted records an alert for which the grant's role has an on_alert action. If the action is "end", GrantRevoked
// follows.
type GrantAlerted struct {
	Header     `json:",embed"`
	GrantAlert `json:",embed"`
	Action     policy.AlertAction `json:"action"`
}

// GrantAlert is the leader's unverified report that an alert rule fired for a grant. It can only take access away.
type GrantAlert struct {
	Grant broker.GrantID   `json:"grant"`
	Rule  policy.AlertRule `json:"rule"`
}
