//go:build slow

package reader

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
)

// This file tests one property: whatever the brokers do, an answer is either true or not verified, except for the
// limits that the threat model lists. The histories are in scenario_test.go, the ways to tamper with them in
// lies_test.go, and the readers in entrypoints_test.go.

var seeds = flag.Uint64("seeds", 0, "how many random histories to tamper with (default: 2, or 6 with the tag soak)")

func (l *lie) opens(id string) bool {
	return slices.ContainsFunc(l.events, func(e event.Event) bool { return is[*event.GrantOpened](e) && accessOf(e) == id })
}

// mistakesIn returns the facts that a reading gets wrong although it calls them verified.
func mistakesIn(got, truth reading) (all []mistake) {
	shown := map[string]bool{}
	for f := range got.facts {
		shown[f.id] = true
	}
	facts := maps.Clone(truth.facts)
	maps.Copy(facts, got.facts)
	for f := range facts {
		if got.facts[f] != truth.facts[f] && (got.verdict.State == verdict.Verified || got.verified[f.id]) {
			all = append(all, mistake{fact: f, isInvented: got.facts[f] > truth.facts[f], isWhole: f.id != "" && !shown[f.id]})
		}
	}
	return all
}

// mistakes asks each entry point about a lie's victim, and returns the wrong facts in verified answers. Evidence is the
// slowest, so it is checked only half of the time.
func (x *trial) mistakes(l *lie) (all []mistake) {
	period := x.wholePeriod()
	byID := summary.Question{ID: l.victim.id}
	onHost := period
	byUser := period
	sinceThen := period
	onHost.Host = pick(x.scenario, l.victim.hosts...)
	byUser.Person = l.victim.Person
	sinceThen.Until = 0
	ask := func(entry entryPoint, q summary.Question) {
		s := Selection{Question: q, NoIndex: x.random.IntN(3) == 0 && len(l.unindexed) < 2}
		got, _ := x.read(entry, s)
		if got.verdict.State != verdict.Verified && len(got.verified) == 0 {
			return
		}
		for _, m := range mistakesIn(got, x.truth(entry, s)) {
			m.entry = entry.name
			m.asked = s
			m.lie = l
			m.isWhole = m.isWhole || (strings.HasPrefix(m.id, "g-") && !m.isInvented && !l.opens(m.id))
			all = append(all, m)
		}
	}
	ask(grantsEntry, byUser)
	ask(grantsEntry, onHost)
	ask(grantsEntry, pick(x.scenario, byID, period, sinceThen))
	ask(recordingsEntry, pick(x.scenario, byID, byID, onHost, period))
	if len(l.victim.Hosts) > 0 { // the end of a grant by label is never verified
		ask(endEntry, byID)
	}
	ask(reportEntry, period)
	ask(showEntry, byID)
	ask(verifyEntry, summary.Question{})
	if x.random.IntN(2) == 0 {
		ask(evidenceEntry, pick(x.scenario, byID, byID, byID, byID, byUser, onHost))
	}
	return all
}

// forEachLie applies one in every oneIn moves to each seed's history, and calls check with the result. Some logs get a
// second move, and half are rebuilt so that they pass a replay.
func forEachLie(t *testing.T, oneIn int, check func(x *trial, l *lie, did string)) {
	n := uint64(6)
	if *seeds != 0 {
		n = *seeds
	} else if !soak.On {
		n = 2
	}
	for seed := range n {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			x := newTrial(t, seed)
			for i, m := range slices.Concat(aimedMoves, blindMoves) {
				if (uint64(i)+seed)%uint64(oneIn) != 0 {
					continue
				}
				l := x.newLie()
				did := m.name
				m.make(l)
				if seed > 1 && x.random.IntN(2) == 0 {
					second := pick(x.scenario, blindMoves...)
					second.make(l)
					did += ", " + second.name
				}
				l.renumber()
				if (uint64(i)/uint64(oneIn)+seed)%2 == 0 {
					l.decideAgain()
					did += ", and decide the log again"
				}
				check(x, l, did)
			}
		})
	}
}

func TestAuditResultIsCorrectOrUnverifiedIfOneBrokerLies(t *testing.T) {
	forEachLie(t, 4, func(x *trial, l *lie, did string) {
		liar := x.random.IntN(len(brokerNames))
		x.serveFrom(x.newLie(), 0, 1, 2)
		x.serveFrom(l, liar)
		for _, m := range x.mistakes(l) {
			x.t.Errorf("%s chose to %s: %s", brokerNames[liar], did, m)
		}
	})
}

func TestAllBrokersTogetherHideOnlyWhatTheThreatModelLists(t *testing.T) {
	reached := map[string]bool{}
	forEachLie(t, 1, func(x *trial, l *lie, did string) {
		x.serveFrom(l, 0, 1, 2)
		var unexplained []string
		for _, m := range x.mistakes(l) {
			a := cmp.Or(x.access(m.id), &access{})
			at := slices.IndexFunc(limits, func(one limit) bool { return one.explains(m, a) })
			if at < 0 {
				unexplained = append(unexplained, m.String())
			} else {
				reached[limits[at].name] = true
			}
		}
		slices.Sort(unexplained)
		if len(unexplained) > 0 {
			x.t.Errorf("they chose to %s, with %d wrong facts:\n%s", did, len(unexplained), strings.Join(unexplained[:min(3, len(unexplained))], ""))
		}
		x.checkSavedCheckpoint(l, did)
	})
	for _, one := range limits {
		if !reached[one.name] {
			t.Errorf("no lie was verified that needs the limit %q: remove it from the threat model, or add a move", one.name)
		}
	}
}

// checkSavedCheckpoint checks that no event can be changed once an audit has seen it.
func (x *trial) checkSavedCheckpoint(l *lie, did string) {
	x.saved = []verifylog.Seen{{Signed: x.honest.logs[0].Signed}}
	defer func() { x.saved = nil }()
	isKept := len(l.events) >= len(x.Events) && slices.EqualFunc(l.events[:len(x.Events)], x.Events, func(a, b event.Event) bool {
		return slices.Equal(must(event.Encode(a)), must(event.Encode(b)))
	})
	if got, err := x.answer(Selection{Question: summary.Question{ID: l.victim.id}}); !isKept && err == nil && got.Verdict.State == verdict.Verified {
		x.t.Errorf("they chose to %s, and an auditor who saw the log before does not notice", did)
	}
}
