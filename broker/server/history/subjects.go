package history

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Subject is an SSO identity that signed a message under a user's name.
type Subject struct {
	Issuer  statement.IssuerName
	Subject string
	At      statement.Time // when this identity last signed a message
}

// maxLookedAtForSubjects limits the search for a user's SSO identities. It reads at most this many of the user's latest
// events, plus this many of their latest requests.
const maxLookedAtForSubjects = 1024

// SubjectsOf returns the SSO identities that have used a name, the latest first. An operator needs them to block a
// user, so they are remembered when the events are dropped.
func (h *History) SubjectsOf(person statement.Person) ([]Subject, error) {
	return h.subjectsBefore(person, math.MaxUint64)
}

func (h *History) subjectsBefore(person statement.Person, end uint64) ([]Subject, error) {
	h.mu.RLock()
	doc := h.derived.Detector.Document()
	found := slices.Clone(h.derived.Subjects[person])
	candidates := h.derived.latestOf(person, end)
	h.mu.RUnlock()

	for _, index := range candidates {
		e, err := h.Event(index)
		if errors.Is(err, carryover.ErrArchived) {
			continue
		} else if err != nil {
			return nil, err
		}
		if _, isReport := e.(*event.HostReported); isReport {
			continue // skip host reports, which are numerous and whose signatures are slow to verify
		}
		proof, _ := event.ProofOf(e)
		if signer, _ := fsm.SignerOf(doc, proof); signer.Person == person && signer.SignIn != nil {
			found = append(found, Subject{signer.SignIn.Issuer, signer.SignIn.Subject, e.Head().At})
		}
	}

	slices.Reverse(found)
	slices.SortStableFunc(found, func(a, b Subject) int { return cmp.Compare(b.At, a.At) })
	var latest []Subject
	for _, one := range found {
		if !slices.ContainsFunc(latest, func(l Subject) bool { return l.Issuer == one.Issuer && l.Subject == one.Subject }) {
			latest = append(latest, one)
		}
	}
	return latest, nil
}

// latestOf returns the indexes of a user's latest events before the index end, in ascending order. It takes up to
// maxLookedAtForSubjects requests, plus as many events of any kind. With one shared limit, a lot of newer events could
// push out an old request that is still open.
func (d *derived) latestOf(person statement.Person, end uint64) []uint64 {
	var requests []uint64
	for n := range cmp.Or(d.Index.People[person], &postings{}).Threads.all {
		requests = append(requests, d.Index.Threads[n].First)
	}
	var all []uint64
	for _, list := range [][]uint64{requests, slices.Collect(cmp.Or(d.ByPerson[person], &indexes{}).all)} {
		list = slices.DeleteFunc(list, func(index uint64) bool { return index >= end })
		all = append(all, list[max(0, len(list)-maxLookedAtForSubjects):]...)
	}
	return lists.SortedSet(all)
}

// allSubjectsBefore returns the SSO identities that used each user name in the events with index < end. The history
// saves them before those events are deleted. Users who are listed in the policy are skipped, because the policy itself
// records their SSO identities.
func (h *History) allSubjectsBefore(end uint64) (map[statement.Person][]Subject, error) {
	all := map[statement.Person][]Subject{}
	h.mu.RLock()
	maps.Copy(all, h.derived.Subjects)
	people := slices.Collect(maps.Keys(h.derived.Index.People))
	h.mu.RUnlock()

	for _, person := range people {
		if !person.FromDirectory() {
			continue
		}
		found, err := h.subjectsBefore(person, end)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			all[person] = found
		}
	}
	return all, nil
}
