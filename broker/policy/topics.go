package policy

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// A chain keeps an index of which parts of the policy each revision changed. Such a part, for example one role or one
// user, is called a topic.
//
// The index is for checks that look at the whole policy history. They decode only the revisions that changed a topic
// that they depend on. Decoding every revision would get slower every year.

// Topic names a part of the policy whose changes a Chain tracks.
type Topic string

// These topics each cover a whole section of the policy. For a single role, user, key or host, use the functions below.
const (
	TopicAnyLabels  Topic = "labels" // covers TopicLabels for every host
	TopicArchive    Topic = "archive"
	TopicBreakglass Topic = "breakglass"
	TopicBrokers    Topic = "brokers"
	TopicIssuers    Topic = "issuers" // covers SSO token checks: Document.Issuers, Document.Machines and the format version
	TopicAdmins     Topic = "admins"  // covers stewards, blockers, and possible operators with their keys and required MFA
	TopicPins       Topic = "pins"
	TopicPools      Topic = "pools"
	TopicRecordings Topic = "recordings"
)

// TopicRole returns the Topic for finding the revisions that changed a role in any way.
func TopicRole(name statement.RoleName) Topic { return Topic("role " + name) }

// TopicUser returns the Topic for finding the revisions that changed a user or workload identity, including its group
// memberships.
func TopicUser(name statement.Person) Topic { return Topic("user " + name) }

// TopicKey returns the Topic for finding the revisions that changed who owns a key or passkey.
func TopicKey(key statement.Key) Topic { return Topic("key " + key) }

// TopicLabels returns the Topic for finding the revisions that changed a host's labels in Document.HostLabels.
func TopicLabels(name statement.HostName) Topic { return Topic("labels " + name) }

// changedTopics returns the index of what changed between two revisions. Each change is one line, which starts with a
// newline and has the form "TOPIC DETAIL". The detail is extra data, such as a key's owner, and may be empty.
func changedTopics(before, after *Document) []byte {
	var lines []byte
	note := func(topic Topic, detail any) { lines = fmt.Appendf(lines, "\n%s %s", topic, detail) }

	for _, topic := range changedKeys(before.sections(), after.sections()) {
		note(topic, "")
	}
	for _, key := range slices.Sorted(maps.Keys(after.Pins)) {
		note(TopicPins, key+" ")
	}
	for _, name := range changedKeys(before.Roles, after.Roles) {
		note(TopicRole(name), "")
	}
	for _, name := range changedKeys(before.labels, after.labels) {
		note(TopicLabels(name), "")
	}
	for _, name := range changedKeys(before.Brokers, after.Brokers) {
		note(TopicBrokers, "")
		note("ca", after.Brokers[name].CA)
		note("identity", after.Brokers[name].Identity)
	}

	for _, name := range changedKeys(before.Machines, after.Machines) {
		note(TopicUser(name), "")
	}
	for _, group := range changedKeys(before.Groups, after.Groups) {
		for _, name := range slices.Concat(before.Groups[group], after.Groups[group]) {
			wasMember := before.contains(before.Groups[group], name)
			isMember := after.contains(after.Groups[group], name)
			if wasMember != isMember {
				note(TopicUser(name), "")
			}
		}
	}

	people := changedKeys(before.People, after.People)
	for _, name := range people {
		detail := "new"
		if _, wasListed := before.People[name]; wasListed {
			detail = ""
		}
		note(TopicUser(name), detail)
		if account := after.People[name].Account; account != "" {
			note(Topic("account "+account), name)
		}
	}

	// Write the new revision's keys after the old revision's, because lastOwners takes a key's owner from the last line
	// about that key.
	for _, doc := range []*Document{before, after} {
		for _, name := range people {
			for _, key := range slices.Concat(doc.People[name].Keys, doc.People[name].Passkeys) {
				note(TopicKey(key), name)
			}
		}
	}
	return lines
}

func (d *Document) sections() map[Topic]any {
	admins := []any{d.Stewards, d.Blockers, d.OperatorSecondFactor, d.Operators}
	for _, name := range d.Admins(statement.Operator) {
		admins = append(admins, name, d.People[name].Keys)
	}
	return map[Topic]any{
		TopicArchive:    d.Archive,
		TopicBreakglass: d.Breakglass,
		TopicIssuers:    []any{d.V, d.Issuers, d.Machines},
		TopicAdmins:     admins,
		TopicPins:       d.Pins,
		TopicPools:      d.Pools,
		TopicRecordings: d.Recordings,
	}
}

// changedKeys returns the keys that were added, removed or given another value, sorted.
func changedKeys[K ~string, V any](before, after map[K]V) []K {
	var changed []K
	for key, value := range after {
		if old, had := before[key]; !had || !reflect.DeepEqual(old, value) {
			changed = append(changed, key)
		}
	}
	for key := range before {
		if _, has := after[key]; !has {
			changed = append(changed, key)
		}
	}
	return sorted(changed)
}

// changes iterates over the changes to one part of the policy (the topic), oldest first, starting after the given
// revision. For each change it yields the revision's number and a detail that depends on the topic. For a key, the
// detail is its owner; see changedTopics.
func (c Chain) changes(after uint64, topic Topic) iter.Seq2[uint64, string] {
	return func(yield func(uint64, string) bool) {
		start := []byte("\n" + topic + " ")
		for i := after; i < uint64(len(c.links)); i++ {
			_, rest, isFound := bytes.Cut(c.links[i].changed, start)
			for isFound {
				detail, _, _ := bytes.Cut(rest, []byte("\n"))
				if !yield(i+1, string(detail)) {
					return
				}
				_, rest, isFound = bytes.Cut(rest, start)
			}
		}
	}
}

// RevisionSpan is an inclusive range of policy revisions. Chain.Spans returns ranges within which the parts of the
// policy that the caller asked about stay the same.
type RevisionSpan struct{ First, Last uint64 }

// Spans divides the revisions, starting at "from", into ranges within which the given parts of the policy do not
// change. For example, if there are 9 revisions and only revision 5 changed a topic, Spans(1, topic) returns 1-4 and
// 5-9.
func (c Chain) Spans(from uint64, topics ...Topic) (spans []RevisionSpan) {
	from = max(from, 1)
	end := uint64(len(c.links)) + 1
	starts := []uint64{min(from, end), end}
	for _, topic := range topics {
		for revision := range c.changes(from, topic) {
			starts = append(starts, revision)
		}
	}
	starts = slices.Compact(sorted(starts))
	for i, next := range starts[1:] {
		spans = append(spans, RevisionSpan{starts[i], next - 1})
	}
	return spans
}

// Versions iterates over past versions of the given parts of the policy (the topics), from the newest revision back to
// the revision "from". It skips a revision if those parts are the same in the next one. For example, if there are 9
// revisions and only revision 5 changed a topic, it yields revisions 9 and 4.
//
// Callers must not read other parts of the documents, because those may differ in the skipped revisions.
func (c Chain) Versions(from uint64, topics ...Topic) iter.Seq[*Document] {
	return func(yield func(*Document) bool) {
		newest := c.Ref().Revision
		if newest < max(from, 1) {
			return
		}
		// Yield the newest revision before searching the history for older versions, because most callers stop after
		// it.
		if !yield(c.Until(newest).Current()) {
			return
		}
		for _, span := range slices.Backward(c.Spans(from, topics...)) {
			if span.Last < newest && !yield(c.Until(span.Last).Current()) {
				return
			}
		}
	}
}

// everListed returns all values that one part of the policy has ever had, sorted and without duplicates. For example,
// the topic "ca" gives the CA keys of all revisions.
func (c Chain) everListed[T ~string](topic Topic) []T {
	found := map[T]bool{}
	for _, detail := range c.changes(0, topic) {
		found[T(detail)] = true
	}
	delete(found, "")
	return slices.Sorted(maps.Keys(found))
}

// AllCAKeys returns the CA keys of all revisions, sorted.
func (c Chain) AllCAKeys() []statement.Key { return c.everListed[statement.Key]("ca") }

// AllBrokerKeys returns the brokers' identity keys of all revisions, sorted.
func (c Chain) AllBrokerKeys() []statement.Key { return c.everListed[statement.Key]("identity") }

// AllOwners returns the users who have held a key or passkey in any revision, sorted.
func (c Chain) AllOwners(key statement.Key) []statement.Person {
	return c.everListed[statement.Person](TopicKey(key))
}

// FirstListed returns the first revision that lists a key or passkey; 0 if none does.
func (c Chain) FirstListed(key statement.Key) uint64 {
	for revision := range c.changes(0, TopicKey(key)) {
		return revision
	}
	return 0
}

// LastOwners returns every key and passkey that was ever listed, with the user who held it last.
func (c Chain) LastOwners() map[statement.Key]statement.Person {
	return c.lastOwners[statement.Key]("key")
}

// AllAccountOwners returns the users who have had the given personal account in any revision, sorted.
func (c Chain) AllAccountOwners(account statement.Account) []statement.Person {
	return c.everListed[statement.Person](Topic("account " + account))
}

// lastOwners maps each key or account in the policy's history to its most recent owner. The topic must be "key" or
// "account", for which changedTopics writes lines such as "account ACCOUNT OWNER".
func (c Chain) lastOwners[T ~string](topic Topic) map[T]statement.Person {
	owners := map[T]statement.Person{}
	for _, line := range c.changes(0, topic) {
		item, owner, _ := strings.CutLast(line, " ")
		owners[T(item)] = statement.Person(owner)
	}
	return owners
}
