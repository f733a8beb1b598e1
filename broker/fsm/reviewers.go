package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// MayReview reports whether a person may review an emergency grant: auditors and the role's approvers may, except for
// their own. Only auditors review an alert about the approval.
func MayReview(doc *policy.Document, r broker.Review, person statement.Person) bool {
	ofApproval := r.Alert == policy.FastApproval || r.Alert == policy.SamePair
	return person != r.Person && (doc.Auditor(person) || !ofApproval && doc.Decides(person, r.Role, policy.MaxWindow))
}

// MayReviewEntry reports whether a person may review an entry: operators and auditors may, except for the custodians
// who entered.
func MayReviewEntry(doc *policy.Document, e Entry, person statement.Person) bool {
	return (doc.Auditor(person) || doc.Operator(person)) && !slices.Contains(e.Custodians, string(person))
}

// Entry is an entry into a host without a grant, by break-glass or at its console, that nobody has reviewed yet. Read
// only.
type Entry struct {
	Host       statement.HostName `json:"host"`
	Session    string             `json:"session"` // the host's name for it, e-N
	Report     statement.Hash     `json:"report"`  // that a review names
	Index      uint64             `json:"index"`   // of the event with that report
	At         statement.Time     `json:"at"`      // by the host's clock, and not after the brokers'
	Left       uint64             `json:"left,omitzero"`
	Custodians []string           `json:"custodians,omitempty"` // whose keys opened the host
	More       int                `json:"more,omitzero"`        // later ones, too many to keep apart: see the record
}

// MaxEntries is how many entries of one host are kept apart, because each stays until somebody has reviewed it.
const MaxEntries = 100

// EligibleUntil returns when the last of a person's eligibilities for a role ends; zero when one does not end, or when
// there is none.
func EligibleUntil(doc *policy.Document, person statement.Person, role statement.RoleName) statement.Time {
	last := statement.Time(0)
	for _, e := range doc.EligibilityOf(person, role) {
		if e.Until == 0 {
			return 0
		}
		last = max(last, e.Until)
	}
	return last
}

// CheckBlockable refuses a key that is not the person's. A key that has left the policy can be blocked, because hosts
// may still list it.
func CheckBlockable(c policy.Chain, of statement.Person, key statement.Key) error {
	if slices.Contains(broker.Unblockable(c.Current()), key) {
		return broker.Refuse(broker.Denied, "block-custodian", key.Fingerprint())
	}
	if owner, _ := c.LastOwner(key); owner != of {
		return broker.Refuse(broker.Missing, "block-foreign-key", key.Fingerprint(), of)
	}
	return nil
}

// CheckBrokerAdded verifies the statement by which an operator adds a broker. The log says whether it was filed, and
// whether the disk was removed since.
func CheckBrokerAdded(c policy.Chain, p statement.Proof) (statement.Cluster, error) {
	body, o, err := broker.OpenStatement[statement.Cluster](c, p)
	if err != nil {
		return statement.Cluster{}, err
	}
	if err := broker.CheckSigner(c.Current(), o); err != nil {
		return statement.Cluster{}, err
	}
	if body.Action != statement.AddBroker || !c.Current().Operator(body.Person) {
		return statement.Cluster{}, broker.Refuse(broker.Denied, "broker-add-not-operator", body.Person)
	}
	return body, nil
}
