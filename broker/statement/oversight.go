package statement

import (
	"cmp"
	"fmt"
	"slices"
)

// AlertID identifies an alert. For example, a-4711.2 is the second alert after event 4711 of the audit log.
type AlertID struct {
	Event uint64
	N     int // numbers the alerts that share the same Event, starting at 1
}

// ParseAlertID reads the form that String writes.
func ParseAlertID(text string) (id AlertID, err error) {
	if _, err := fmt.Sscanf(text, "a-%d.%d", &id.Event, &id.N); err != nil || id.N < 1 || id.String() != text {
		return AlertID{}, fmt.Errorf("alert %.40q: expected an id such as a-4711.1", text)
	}
	return id, nil
}

func (id AlertID) String() string { return fmt.Sprintf("a-%d.%d", id.Event, id.N) }

// Compare orders alert IDs from the earliest alert to the latest.
func (id AlertID) Compare(other AlertID) int {
	return cmp.Or(cmp.Compare(id.Event, other.Event), cmp.Compare(id.N, other.N))
}

// MarshalText is String.
func (id AlertID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText is ParseAlertID.
func (id *AlertID) UnmarshalText(b []byte) error { return parseInto(id, b, ParseAlertID) }

// MaxListed is how many alerts or users one signed message may name.
const MaxListed = 500

// Acknowledgement says that the signer has looked at alerts.
type Acknowledgement struct {
	Head   `json:",embed"`
	Alerts []AlertID `json:"alerts"`
	Own    bool      `json:"own,omitzero"` // must be true to acknowledge alerts about the signer's own activity
	Reason string    `json:"reason"`
}

func (Acknowledgement) kind() Kind { return KindAcknowledgement }

func (a Acknowledgement) check() error {
	if len(a.Alerts) == 0 || len(a.Alerts) > MaxListed {
		return fmt.Errorf("alerts: %d given, but 1 to %d are required", len(a.Alerts), MaxListed)
	}
	return firstError(a.Head.check(KindAcknowledgement, byPerson), checkReason(a.Reason, true))
}

// Attestation is the answer to an eligibility review: whether the listed users should stay eligible for a role.
type Attestation struct {
	Head   `json:",embed"`
	Role   RoleName `json:"role"`
	People []Person `json:"people"` // sorted, unique
	Keep   bool     `json:"keep"`
	Reason string   `json:"reason"`
}

func (Attestation) kind() Kind { return KindAttestation }

// NamesSSOUser reports whether the answer is about a user whom no policy lists. Releases before 0.7.0 cannot read it.
func (a Attestation) NamesSSOUser() bool { return slices.ContainsFunc(a.People, Person.FromDirectory) }

func (a Attestation) check() error {
	return firstError(a.Head.check(KindAttestation, byPerson), checkParses("role", a.Role, ParseRoleName),
		checkSorted("people", a.People, 1, MaxListed, ParseAnyPerson), checkReason(a.Reason, true))
}

// NotifyTest asks the brokers to send a test message to each notification destination.
type NotifyTest struct {
	Head `json:",embed"`
}

func (NotifyTest) kind() Kind { return KindNotifyTest }

func (n NotifyTest) check() error { return n.Head.check(KindNotifyTest, byPerson) }
