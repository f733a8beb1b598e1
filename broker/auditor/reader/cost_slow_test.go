//go:build slow

package reader

import (
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// downloads counts how often each bundle was fetched.
type downloads map[string]int

func (d downloads) most() int { return slices.Max(append(slices.Collect(maps.Values(d)), 0)) }

// countedSelection opens s on three brokers, and returns it with a count of the bundles that it downloads from them.
func (h *signedHistory) countedSelection(t *testing.T, s Selection) (*Selection, downloads) {
	counts := downloads{}
	logs := h.serveAll(t, h.Events)
	for i, log := range logs {
		logs[i].Source = func(path string) ([]byte, error) {
			if isBundle, _ := tiles.CheckPath(path); isBundle {
				counts[path]++
			}
			return log.Source(path)
		}
	}
	return h.selection(t, s, logs), counts
}

// addRevisions adopts n policy revisions. The first applies edit, and the others only extend the expiry.
func (h *signedHistory) addRevisions(n int, edit func(*policy.Document)) {
	doc := h.NextPolicy(edit)
	for range n {
		revision := h.SignPolicy(doc, "dave")
		h.AdoptPolicy(revision)
		h.Add(&event.PolicyAdopted{Revision: doc.Revision, Proof: revision})
		doc = h.Chain.Next(doc, doc.Expires+1)
	}
}

func TestGrantQueryDecodesOnlyPolicyRevisionsThatItNeeds(t *testing.T) {
	const revisions = 30
	h := newSignedHistory(t, 1, 1)
	h.addRevisions(revisions, brokertest.WithLoadUsers)
	h.work("db1", h.open("alice", "db1"))
	logs := h.serveAll(t, h.Events)

	// Decoding a revision with 1 000 users allocates far more than anything else here, so allocations count it.
	next := uint64(1)
	perRevision := testing.AllocsPerRun(revisions-2, func() {
		next++
		h.Chain.At(next)
	})
	total := testing.AllocsPerRun(1, func() {
		must(h.answer(t, Selection{Question: summary.Question{Since: h.began}}, logs))
	})
	if decoded := total / perRevision; decoded > 5 {
		t.Errorf("the answer cost as much as decoding %.0f of %d revisions, want at most 5", decoded, revisions)
	}
}

// Bundles of real policies are too large for the cache of bundles, so this test leaves it off.
func TestAuditQueryDoesNotDownloadPolicyRevisionsRepeatedly(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.addRevisions(2*logtree.Width, func(*policy.Document) {})
	s, counts := h.countedSelection(t, Selection{Question: summary.Question{Since: h.began}})
	must(s.readGrants())
	clear(counts)
	must(s.checkHosts())
	if len(counts) > 1 {
		t.Errorf("downloaded %v, want only the bundle with the host's enrolment", counts)
	}
}

func TestQueryOverManyHostsDownloadsEachAuditLogFileOnce(t *testing.T) {
	h := newSignedHistory(t, 1, 200)
	h.passDays(3)
	h.passDays(1, h.hosts[:20]...)
	h.work("db99", h.open("alice", "db99"))
	for _, noIndex := range []bool{false, true} {
		s, counts := h.countedSelection(t, Selection{Question: summary.Question{Since: h.Now - hour}, NoIndex: noIndex})
		if answer := must(s.Answer(t.Context(), nil)); len(answer.Grants) != 1 || len(counts) < 4 || counts.most() > 1 {
			t.Errorf("without the index %t: found %d grants, and downloaded %v", noIndex, len(answer.Grants), counts)
		}
	}
}

func ignoreRow(event.Event, summary.Event) error { return nil }

func TestAuditReportRereadsOnlyTheLogFilesNearItsGrants(t *testing.T) {
	h := newSignedHistory(t, 1, 20)
	h.passDays(4)
	since := h.Now
	h.passDays(150)
	g := h.open("alice", "db1")
	h.work("db1", g)
	h.end(g)
	until := h.Now + hour
	h.passDays(1)

	bundles := len(h.Events)/logtree.Width + 1
	for _, noIndex := range []bool{false, true} {
		s, counts := h.countedSelection(t, Selection{Question: summary.Question{Since: since.Add(-maxSilence), Until: until},
			AnswerSince: since, Late: true, NoIndex: noIndex})
		must(s.EachVerified(t.Context(), ignoreRow))
		s.Since = since
		answer := must(s.Answer(t.Context(), nil))
		if answer.Verdict.State != verdict.Verified || len(answer.Grants) != 1 {
			t.Fatalf("without the index %t: got %d grants and %+v", noIndex, len(answer.Grants), answer.Verdict)
		}

		// A copy has no index, so it is first scanned for enrolments. Searches by time touch a few bundles more often.
		passes := map[bool]int{false: 1, true: 2}[noIndex]
		usual := slices.Sorted(maps.Values(counts))[bundles/3]
		if usual > passes {
			t.Errorf("without the index %t: downloaded %v, want most bundles %d times", noIndex, counts, passes)
		}
	}
}

func TestAuditQueryGivesSameResultWhenItReusesAnEarlierScan(t *testing.T) {
	s := newScenario(t, 1)
	a := newAuditor(t, s)
	compare := func(t *testing.T, since statement.Time, leadIn statement.Seconds) {
		for _, noIndex := range []bool{false, true} {
			alone := Selection{Question: summary.Question{Since: since, Until: s.ended}, NoIndex: noIndex}
			shared := alone
			shared.Since = since.Add(-leadIn)
			shared.AnswerSince = since
			want, errAlone := a.answer(alone)
			if a.open(&shared) != nil {
				continue
			}
			if _, err := shared.EachVerified(t.Context(), ignoreRow); err != nil {
				continue
			}
			shared.Since = since
			if !shared.prepared.isFor(shared.Question) {
				t.Fatal("EachVerified has prepared no answer")
			}
			got, err := shared.Answer(t.Context(), nil)
			if text, wantText := fmt.Sprint(toJSON(got), err), fmt.Sprint(toJSON(want), errAlone); text != wantText {
				t.Errorf("without the index %t:\ngot  %s\nwant %s", noIndex, text, wantText)
			}
		}
	}

	a.serveFrom(s.newLie(), 0, 1, 2)
	for since := s.began; since < s.ended; since += hour {
		compare(t, since, hour)
	}
	for _, m := range slices.Concat(blindMoves, aimedMoves) {
		t.Run(m.name, func(t *testing.T) {
			l := s.newLie()
			m.make(l)
			clear(l.unindexed) // only the answer alone uses the index for reports, and is then incomplete
			l.renumber()
			a.serveFrom(l, 0, 1, 2)
			compare(t, s.began, 0)
		})
	}
}

func toJSON(a Answer) string { return string(must(json.Marshal(a, json.Deterministic(true)))) }

func TestBatchedHostReportsStayCachedWhileGrantsAreVerified(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	g := h.open("alice", "db1")
	first := len(h.Events)
	for n := range 200 {
		h.report("db1", 0, brokertest.Batch(brokertest.SudoRuns(string(g.ID), "root", 1+10*n, 10, h.Now)...))
	}
	must(h.answer(t, Selection{}, h.serveAll(t, h.Events)))
	for _, e := range only[*event.HostReported](h.Events[first:]) {
		if statement.Remembered(e.Proof) == nil {
			t.Fatalf("the batch in event %d has left the cache", e.Index)
		}
	}
}

func TestAuditQueryDoesNotLookUpSilentHostsOneByOne(t *testing.T) {
	h := newSignedHistory(t, 1, 4*fewHosts)
	for _, host := range h.hosts {
		h.open("alice", host)
	}
	h.passDays(3, h.hosts[1:]...)

	lookups := 0
	logs := h.serveAll(t, h.Events)
	index := logs[0].index
	logs[0].index = func(l summary.Lookup, from uint64) ([]uint64, error) {
		if l.Host != "" {
			lookups++
		}
		return index(l, from)
	}
	answer := must(h.answer(t, Selection{}, logs))
	if len(answer.Grants) != len(h.hosts) || lookups > fewHosts {
		t.Errorf("found %d grants on %d hosts, with %d lookups of single hosts", len(answer.Grants), len(h.hosts), lookups)
	}
}
