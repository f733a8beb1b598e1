package fsm

import (
	"encoding/json/v2"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// CommandVersion is the only command encoding this code understands.
const CommandVersion = 1

// CommandKind identifies the type of a Command.
type CommandKind string

// The command kinds.
const (
	FileRequest       CommandKind = "FileRequest"
	FileDecision      CommandKind = "FileDecision"
	EndAccess         CommandKind = "EndAccess"
	IssueCertificate  CommandKind = "IssueCertificate"
	AdoptPolicy       CommandKind = "AdoptPolicy"
	EnrolHost         CommandKind = "EnrolHost"
	ReportHost        CommandKind = "ReportHost"
	ChangeCluster     CommandKind = "ChangeCluster"
	RaiseRules        CommandKind = "RaiseRules"
	BeginEpoch        CommandKind = "BeginEpoch" // the first command after a restore from a backup
	ChangeFactor      CommandKind = "ChangeFactor"
	ResealFactors     CommandKind = "ResealFactors"
	SetProviderKeys   CommandKind = "SetProviderKeys"
	ReviewGrant       CommandKind = "ReviewGrant"
	AskRenewal        CommandKind = "AskRenewal"
	RemoveHost        CommandKind = "RemoveHost"
	DropHosts         CommandKind = "DropHosts"
	BlockKeys         CommandKind = "BlockKeys"
	BlockSubject      CommandKind = "BlockSubject"
	AcknowledgeAlerts CommandKind = "AcknowledgeAlerts"
	ReviewEligibility CommandKind = "ReviewEligibility"
	SendTestMessage   CommandKind = "SendTestMessage"
	AnnounceDrill     CommandKind = "AnnounceDrill"
	ArchiveRecord     CommandKind = "ArchiveRecord"
	WarnOfDisk        CommandKind = "WarnOfDisk"
	SumRefusals       CommandKind = "SumRefusals"
	ActOnAlert        CommandKind = "ActOnAlert"
	Tick              CommandKind = "Tick"
)

// Command is one input to the state machine, replicated through Raft. Most commands carry a message that a user or host
// signed. The leader adds the current time, and also fills in Checks and all fields after it.
type Command struct {
	V        int                   `json:"v"`
	At       statement.Time        `json:"at"` // the leader's clock
	Kind     CommandKind           `json:"kind"`
	Rules    int                   `json:"rules"`             // the rules version; see WithRulesOf
	Founding uint64                `json:"founding,omitzero"` // first command only: the number of initial revisions
	Proof    statement.Proof       `json:"proof,omitzero"`    // empty in commands that the leader creates
	State    *StateAt              `json:"state,omitzero"`    // Tick only: the leader's state digest, or nil
	Checks   broker.ProposerChecks `json:"judged,omitzero"`   // results of checks that only the leader can make
	Starts   []event.StartCheck    `json:"starts,omitempty"`  // Tick only: the leader's checks of scheduled grants
	Alert    event.GrantAlert      `json:"alert,omitzero"`    // ActOnAlert only: the alert that was raised
	Seeds    []broker.ResealedSeed `json:"seeds,omitempty"`   // ResealFactors only: the re-encrypted TOTP seeds
	Silent   []event.PoolHost      `json:"silent,omitempty"`  // DropHosts only: unreachable pool hosts, sorted by name
	Keys     *policy.KeySet        `json:"keys,omitzero"`     // SetProviderKeys only: an identity provider's keys
	Room     event.Room            `json:"room,omitzero"`     // WarnOfDisk only: when a broker's disk will be full
	Refusals event.RefusalSum      `json:"refusals,omitzero"` // SumRefusals only: a count of unlogged refusals
}

// StateAt holds the hash (Digest) of the leader's state after a certain number of events (Index). If another broker has
// a different hash after the same number of events, its state has diverged, and it stops.
type StateAt struct {
	Index  uint64         `json:"index"`
	Digest statement.Hash `json:"digest"`
}

// CommandFor returns the command for a signed message. The caller sets the command's rules version with WithRulesOf.
//
// A malformed or badly signed message is refused as Invalid, as are the kinds that are never submitted as commands
// (session, read, host-token). Policies are not verified here, but in Decide.
func CommandFor(p statement.Proof, at statement.Time) (Command, error) {
	c := Command{V: CommandVersion, At: at, Proof: p}
	o, err := statement.Open(p)
	if err == nil {
		c.Kind, err = commandKind(o.Body)
		return c, err
	}
	var head struct {
		Kind statement.Kind `json:"kind"`
	}
	if err := json.Unmarshal(p.Payload, &head); err != nil {
		return Command{}, broker.Refuse(broker.Invalid, "statement-unreadable", err)
	}
	if head.Kind != statement.KindPolicy {
		return Command{}, broker.Refuse(broker.Invalid, "statement-unsound", err)
	}
	c.Kind = AdoptPolicy
	return c, nil
}

// CommandOf takes the first event that a command caused, and reconstructs the command so that an auditor can replay it.
// The caller must fill in the command's Rules and Checks fields.
func CommandOf(ev event.Event) (Command, error) {
	at := ev.Head().At
	if p, isSigned := event.ProofOf(ev); isSigned {
		return CommandFor(p, at)
	}
	switch e := ev.(type) {
	case *event.GrantAlerted:
		return ActOn(e.GrantAlert, at), nil
	case *event.HostDropped:
		return DropSilent([]event.PoolHost{e.PoolHost}, at), nil
	case *event.RefusalsSummed:
		return SumUp(e.RefusalSum, at), nil
	case *event.FactorsResealed:
		return Reseal(e.Seeds, at), nil
	case *event.DiskFilling:
		return WarnOf(e.Room, at), nil
	case *event.ProviderKeysChanged:
		return SetKeys(e.Set, at), nil
	default:
		return TickAt(at, nil), nil
	}
}

// TickAt returns a Tick command, which logs whatever has become due by the given time, such as expiries. If state is
// not nil, each broker compares its own state with that digest. The caller must set the command's rules version with
// WithRulesOf.
func TickAt(at statement.Time, state *StateAt) Command {
	return Command{V: CommandVersion, At: at, Kind: Tick, State: state}
}

func commandKind(b statement.Body) (CommandKind, error) {
	switch b := b.(type) {
	case statement.Request:
		return FileRequest, nil
	case statement.Decision:
		return FileDecision, nil
	case statement.End:
		return EndAccess, nil
	case statement.Certificate:
		return IssueCertificate, nil
	case statement.Enrolment:
		return EnrolHost, nil
	case statement.Report:
		return ReportHost, nil
	case statement.Cluster:
		if b.Action == statement.SetRulesVersion {
			return RaiseRules, nil
		}
		return ChangeCluster, nil
	case statement.Restore:
		return BeginEpoch, nil
	case statement.Factor:
		return ChangeFactor, nil
	case statement.Review:
		return ReviewGrant, nil
	case statement.Renewal:
		return AskRenewal, nil
	case statement.Removal:
		return RemoveHost, nil
	case statement.Block:
		return BlockKeys, nil
	case statement.SubjectBlock:
		return BlockSubject, nil
	case statement.Acknowledgement:
		return AcknowledgeAlerts, nil
	case statement.Attestation:
		return ReviewEligibility, nil
	case statement.Archive:
		return ArchiveRecord, nil
	case statement.Drill:
		return AnnounceDrill, nil
	case statement.NotifyTest:
		return SendTestMessage, nil
	default:
		return "", broker.Refuse(broker.Invalid, "statement-not-filed", b.Header().Kind)
	}
}

// EncodeCommand returns the command's only valid encoding.
func EncodeCommand(c Command) ([]byte, error) {
	data, err := json.Marshal(c, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("command %s: %w", c.Kind, err)
	}
	return data, nil
}

// DecodeCommand decodes a command strictly. For an unknown encoding version it returns ErrUnknownVersion, which stops
// the broker.
func DecodeCommand(data []byte) (Command, error) {
	var c Command
	strictErr := statement.DecodeStrict(data, &c)
	if strictErr == nil && c.V == CommandVersion {
		return c, nil
	}

	var head struct {
		V int `json:"v"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		return Command{}, fmt.Errorf("command: %w", err)
	}
	if head.V != CommandVersion {
		return Command{}, fmt.Errorf("command version %d: %w", head.V, event.ErrUnknownVersion)
	}
	return Command{}, fmt.Errorf("command: %w", strictErr)
}
