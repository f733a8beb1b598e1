package fsm

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// cluster holds the membership of the broker cluster and the current rules version. It is zero before a deployment's
// first event. Its slices are replaced, never modified in place.
type cluster struct {
	Rules    int           `json:"rules,omitzero"`     // the current rules version
	Founding uint64        `json:"founding,omitzero"`  // the revision listing the brokers at bootstrap or restore
	Members  []Member      `json:"members,omitempty"`  // brokers that operators added, sorted by name
	Removed  []RemovedDisk `json:"removed,omitempty"`  // sorted by name and disk; kept for ever
	Epoch    *Epoch        `json:"epoch,omitempty"`    // the latest restore, or nil
	Archived []Archived    `json:"archived,omitempty"` // archive confirmations, oldest first

	Filling map[statement.BrokerName]statement.Time `json:"filling,omitempty"` // time of each broker's last disk warning

	// Retention tracks a delayed change in how long audit log events are kept. It is zero unless a revision has
	// shortened that period, and always zero before rules version 7.
	Retention policy.Retention `json:"retention,omitzero"`
}

// Member is a broker that an operator added.
type Member struct {
	Name     statement.BrokerName `json:"name"`
	Disk     statement.Disk       `json:"disk"`
	Watching bool                 `json:"watching,omitzero"` // a non-voting broker
	By       statement.Person     `json:"by"`                // the operator who added the broker
	At       statement.Time       `json:"at"`
	Index    uint64               `json:"index"` // index of the BrokerAdded event
}

// RemovedDisk records that a broker was removed from the cluster. A member is identified by its name and the ID of its
// disk, and the broker can never rejoin with the same disk.
type RemovedDisk struct {
	Name statement.BrokerName `json:"name"`
	Disk statement.Disk       `json:"disk,omitzero"` // zero means the disk that the broker was bootstrapped with
	// By is the operator who removed the broker. It is empty if the broker was removed because a policy revision no
	// longer lists it.
	By    statement.Person `json:"by,omitzero"`
	At    statement.Time   `json:"at"`
	Index uint64           `json:"index"` // index of the event that removed the disk
}

// Membership says whether a broker is a member of the cluster. The broker is identified by its name and by the ID of
// the disk that holds its audit log.
type Membership int

// The possible values of Membership. The zero value gives no rights.
const (
	Unlisted Membership = iota // the policy lists no such broker
	// Listed means that the policy lists the broker, but no operator has added it to the cluster. It is either one of
	// the cluster's original brokers, or still waiting to be added.
	Listed
	OtherDisk // a broker with this name is a member, but has a different disk ID
	Removed   // the broker was removed, and can never rejoin with this disk
	Watching  // an operator added the broker as a non-voter
	Voter     // an operator added the broker as a voter
)

// String returns the membership in words.
func (s Membership) String() string {
	switch s {
	case Listed:
		return "listed"
	case OtherDisk:
		return "other disk"
	case Removed:
		return "removed"
	case Watching:
		return "watching"
	case Voter:
		return "voter"
	default:
		return "unlisted"
	}
}

// Rules returns the current rules version. Commands made under another version are refused. An empty state reports the
// newest version, with which a new deployment starts.
func (s *State) Rules() int {
	if s.index == 0 {
		return event.Rules
	}
	return s.cluster.Rules
}

// Membership returns the status in the cluster of the broker with the given name and disk ID. The cluster's original
// brokers have an empty disk ID.
//
// The result Listed does not prove that the broker is an original member, even with an empty disk ID. To find that out,
// check whether the broker was in the policy revision with which the cluster was founded.
func (s *State) Membership(name statement.BrokerName, disk statement.Disk) Membership {
	m, member := s.member(name)
	_, listed := s.chain.Current().Brokers[name]
	_, removed := s.RemovedDisk(name, disk)
	switch {
	case removed:
		return Removed
	case !listed:
		return Unlisted
	case !member:
		return Listed
	case m.Disk != disk:
		return OtherDisk
	case m.Watching:
		return Watching
	default:
		return Voter
	}
}

// Members returns the brokers that operators added, sorted by name. Founding brokers are not among them.
func (s *State) Members() []Member { return slices.Clone(s.cluster.Members) }

// RemovedDisk returns who removed a disk, and when. The disk "" is the one with which the broker was bootstrapped.
func (s *State) RemovedDisk(name statement.BrokerName, disk statement.Disk) (RemovedDisk, bool) {
	at, removed := slices.BinarySearchFunc(s.cluster.Removed, RemovedDisk{Name: name, Disk: disk}, compareRemovals)
	if !removed {
		return RemovedDisk{}, false
	}
	return s.cluster.Removed[at], true
}

// RemovedDisks returns every disk that was removed, sorted by name and disk.
func (s *State) RemovedDisks() []RemovedDisk { return slices.Clone(s.cluster.Removed) }

// WithRulesOf returns a copy of the command with its Rules field set, normally to the state's current rules version. An
// operator's command to raise the version gets the new version instead. A deployment's first command gets the newest
// version that this build knows.
func (c Command) WithRulesOf(s *State) Command {
	c.Rules = s.Rules()
	switch {
	case s.index == 0:
		c.Founding = max(1, c.Founding)
	case c.Kind == RaiseRules && c.Rules < event.Rules:
		b := bodyOf[statement.Cluster](c.Proof)
		if b.Rules == c.Rules+1 && s.ChainFor(Signer{Person: b.Person}, max(s.now, c.At)).Current().Operator(b.Person) {
			c.Rules++
		}
	}
	return c
}

// checkRules refuses a command whose Rules field differs from the current rules version. Either the command was created
// just before the version was raised, or the leader is compromised. If this build does not know the command's version,
// the error makes the broker stop.
func (s *State) checkRules(c Command) error {
	inForce := s.Rules()
	switch {
	case c.Rules > event.Rules:
		return fmt.Errorf("rules version %d: %w", c.Rules, event.ErrUnknownVersion)
	case s.index == 0 && c.Rules >= event.OldestRules, c.Rules == inForce,
		c.Kind == RaiseRules && c.Rules == inForce+1:
		return nil
	default:
		return broker.Refuse(broker.Unavailable, "rules-other", c.Rules, inForce)
	}
}

// decideCluster handles an operator's message about the cluster.
//
// A refused attempt to raise the rules version is not logged. To log it, the command would have to be replicated. But
// the command carries the new version number, so it would stop every broker that does not know that version.
func (t *transition) decideCluster(c Command) (Outcome, error) {
	out, err := t.decideStatement(c)
	if err != nil && t.rules > t.state.Rules() {
		t.events = nil
	}
	if err == nil && out == (Outcome{}) {
		m, _ := t.state.member(bodyOf[statement.Cluster](c.Proof).Broker)
		out.Index = m.Index // an earlier message had already added the broker
	}
	return out, err
}

// changeCluster adds or removes a broker, or raises the rules version. It authorises the signer first, so that a
// refusal reveals nothing about the cluster to anyone else.
func (t *transition) changeCluster(b statement.Cluster, p statement.Proof) error {
	if err := t.requireAdmin(broker.Refuse(broker.Denied, "not-operator", b.Person), statement.Operator); err != nil {
		return err
	}
	switch b.Action {
	case statement.AddBroker:
		return t.addBroker(b, p)
	case statement.RemoveBroker:
		return t.removeBroker(b, p)
	default:
		return t.raiseRules(b, p)
	}
}

func (t *transition) addBroker(b statement.Cluster, p statement.Proof) error {
	if _, listed := t.chain.Current().Brokers[b.Broker]; !listed {
		return broker.Refuse(broker.Missing, "broker-unlisted", b.Broker)
	}
	if owner, used := t.state.diskOwner(b.Disk); used && owner != b.Broker {
		return broker.Refuse(broker.Conflict, "disk-taken", b.Disk, owner)
	}
	if r, removed := t.state.RemovedDisk(b.Broker, b.Disk); removed {
		return broker.Refuse(broker.Conflict, "disk-removed", b.Disk, b.Broker, r.At)
	}

	m, member := t.state.member(b.Broker)
	switch {
	case !member && t.state.isFounder(b.Broker):
		return broker.Refuse(broker.Conflict, "broker-founded", b.Broker)
	case member && m.Disk != b.Disk:
		return broker.Refuse(broker.Conflict, "broker-other-disk", b.Broker, m.Disk)
	case member && !m.Watching && b.Watching:
		return broker.Refuse(broker.Conflict, "broker-votes", b.Broker)
	case member && m.Watching == b.Watching:
		return nil
	}

	t.addEvent(&event.BrokerAdded{Broker: b.Broker, Disk: b.Disk, Watching: b.Watching, Person: b.Person, Proof: p})
	return nil
}

func (t *transition) removeBroker(b statement.Cluster, p statement.Proof) error {
	if r, removed := t.state.RemovedDisk(b.Broker, b.Disk); removed {
		return broker.Refuse(broker.Conflict, "broker-removed", b.Broker, r.At)
	}

	m, member := t.state.member(b.Broker)
	switch {
	case member && m.Disk != b.Disk:
		return broker.Refuse(broker.Conflict, "broker-disk-differs", b.Broker, m.Disk)
	case !member && (b.Disk != "" || !t.state.isFounder(b.Broker)):
		return broker.Refuse(broker.Missing, "broker-no-member", b.Broker)
	case !m.Watching && !slices.ContainsFunc(t.state.voters(t.chain),
		func(name statement.BrokerName) bool { return name != b.Broker }):
		return broker.Refuse(broker.Conflict, "broker-last-vote", b.Broker)
	}

	t.addEvent(&event.BrokerRemoved{Broker: b.Broker, Disk: b.Disk, Person: b.Person, Proof: p})
	return nil
}

// raiseRules raises the rules version by one. The command's own Rules field must already have the new version. A broker
// that is too old for that version then stops at this command.
func (t *transition) raiseRules(b statement.Cluster, p statement.Proof) error {
	switch inForce := t.state.Rules(); {
	case b.Rules <= inForce:
		return broker.Refuse(broker.Conflict, "rules-in-force", inForce)
	case b.Rules > inForce+1:
		return broker.Refuse(broker.Invalid, "rules-skipped", inForce, inForce+1)
	case b.Rules != t.rules:
		return broker.Refuse(broker.Conflict, "rules-unknown", b.Rules)
	}
	t.addEvent(&event.RulesRaised{Rules: b.Rules, Person: b.Person, Proof: p})
	return nil
}

// member returns a broker that an operator added.
func (s *State) member(name statement.BrokerName) (Member, bool) {
	at, member := slices.BinarySearchFunc(s.cluster.Members, name, compareMember)
	if !member {
		return Member{}, false
	}
	return s.cluster.Members[at], true
}

func compareMember(m Member, name statement.BrokerName) int {
	return strings.Compare(string(m.Name), string(name))
}

func compareRemovals(a, b RemovedDisk) int {
	if by := strings.Compare(string(a.Name), string(b.Name)); by != 0 {
		return by
	}
	return strings.Compare(string(a.Disk), string(b.Disk))
}

// diskOwner returns the broker that was added with a disk, even if it has been removed since.
func (s *State) diskOwner(disk statement.Disk) (statement.BrokerName, bool) {
	for _, m := range s.cluster.Members {
		if m.Disk == disk {
			return m.Name, true
		}
	}
	for _, r := range s.cluster.Removed {
		if r.Disk == disk {
			return r.Name, true
		}
	}
	return "", false
}

// isFounder reports whether a broker has been a member since the cluster was founded.
func (s *State) isFounder(name statement.BrokerName) bool {
	if _, removed := s.RemovedDisk(name, ""); removed {
		return false
	}
	doc, known := s.chain.At(s.cluster.Founding)
	return known && listsBroker(doc, name)
}

func listsBroker(doc *policy.Document, name statement.BrokerName) bool {
	_, listed := doc.Brokers[name]
	return listed
}

// voters returns the sorted names of the brokers in c's current policy that are entitled to vote.
func (s *State) voters(c policy.Chain) []statement.BrokerName {
	var names []statement.BrokerName
	for _, name := range lists.SortedKeys(c.Current().Brokers) {
		m, member := s.member(name)
		if (member && !m.Watching) || (!member && s.isFounder(name)) {
			names = append(names, name)
		}
	}
	return names
}

// putMember adds a broker to the cluster's members, or promotes a non-voting member to a voter.
func (s *State) putMember(e *event.BrokerAdded) {
	m := Member{Name: e.Broker, Disk: e.Disk, Watching: e.Watching, By: e.Person, At: e.At, Index: e.Index}
	at, member := slices.BinarySearchFunc(s.cluster.Members, e.Broker, compareMember)
	members := slices.Clone(s.cluster.Members)
	if member {
		members[at] = m
	} else {
		members = slices.Insert(members, at, m)
	}
	s.cluster.Members = members
}

// removeDisk removes a broker's disk for ever.
func (s *State) removeDisk(r RemovedDisk) {
	at, before := slices.BinarySearchFunc(s.cluster.Removed, r, compareRemovals)
	if !before {
		s.cluster.Removed = slices.Insert(slices.Clone(s.cluster.Removed), at, r)
	}
	s.cluster.Members = lists.Drop(s.cluster.Members,
		func(m Member) bool { return m.Name == r.Name && m.Disk == r.Disk })
}

// removeUnlisted permanently removes from the cluster the brokers that the newly adopted policy no longer lists. If
// such a broker is listed again later, it counts as a new broker.
//
// Revisions that already existed when the cluster was founded are ignored. In that early history, a broker may have
// been dropped and then listed again.
func (s *State) removeUnlisted(before map[statement.BrokerName]policy.Broker, e *event.PolicyAdopted) {
	if e.Revision <= s.cluster.Founding {
		return
	}
	for _, name := range lists.SortedKeys(before) {
		if listsBroker(s.chain.Current(), name) {
			continue
		}
		if m, member := s.member(name); member || s.isFounder(name) {
			s.removeDisk(RemovedDisk{Name: name, Disk: m.Disk, At: e.At, Index: e.Index})
		}
	}
}

// validate checks that a decoded cluster is in canonical form and that this build knows its rules version.
func (c cluster) validate(index uint64) error {
	if c.Rules > event.Rules {
		return fmt.Errorf("state under rules version %d: %w", c.Rules, event.ErrUnknownVersion)
	}
	ordered := isSorted(c.Members, func(a, b Member) int { return compareMember(a, b.Name) }) &&
		isSorted(c.Removed, compareRemovals)
	begun := c.Rules >= event.OldestRules && c.Founding > 0
	if begun != (index > 0) || (!begun && !reflect.ValueOf(c).IsZero()) || !ordered || !c.Epoch.matchesProof() {
		return errors.New("state: the cluster is not in canonical form")
	}
	return nil
}

func isSorted[T any](list []T, compare func(a, b T) int) bool {
	for i := 1; i < len(list); i++ {
		if compare(list[i-1], list[i]) >= 0 {
			return false
		}
	}
	return true
}

// CheckBrokerAdded verifies the signed message with which an operator adds a broker. It does not prove that the broker
// is a member now: the cluster may have refused the message, or removed the broker since. Only the audit log shows
// that.
func CheckBrokerAdded(c policy.Chain, p statement.Proof) (statement.Cluster, error) {
	body, o, err := broker.OpenStatement[statement.Cluster](c, p)
	if err != nil {
		return statement.Cluster{}, err
	}
	if err := broker.CheckSigner(c.Current(), o); err != nil {
		return statement.Cluster{}, err
	}
	if body.Action != statement.AddBroker || !c.Current().MayBe(statement.Operator, body.Person) {
		return statement.Cluster{}, broker.Refuse(broker.Denied, "broker-add-not-operator", body.Person)
	}
	if err := mfa.CheckAdmin(c.Current(), o); err != nil {
		return statement.Cluster{}, err
	}
	return body, nil
}
