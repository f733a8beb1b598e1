package reader

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// mistake is a fact in which a verified answer differs from the true one.
type mistake struct {
	fact
	isInvented bool // otherwise it is omitted
	isWhole    bool // the answer omits the whole grant or session, or at least that it was granted
	entry      string
	asked      Selection
	lie        *lie
}

// limit is an entry in the threat model's list of what all brokers together can hide.
type limit struct {
	name     string
	explains func(m mistake, a *access) bool // a is empty if the fact is not about a real grant or session
}

var limits = []limit{
	{"Events that every index omits", func(m mistake, _ *access) bool {
		return !m.asked.NoIndex && !m.isInvented && m.lie.omitsFromIndex(m.id) && (m.isWhole || m.aspect == other)
	}},
	{"Events outside any grant or session", func(m mistake, _ *access) bool {
		if m.entry == "report" && m.isInvented && (m.aspect == terms || m.aspect == ending) {
			return m.lie.hasEventBeforeRequest(m.id)
		}
		return m.aspect == other && !(m.isInvented && (strings.HasPrefix(m.text, "HostReported") || strings.HasPrefix(m.text, "RequestDenied")))
	}},
	{"Gaps, from `audit verify`", func(m mistake, _ *access) bool {
		return m.entry == "verify" && !m.isInvented && (m.isWhole || m.aspect == activity)
	}},
	{"A grant or session, from a question about a user, role or request", func(m mistake, _ *access) bool {
		return m.isWhole && (m.asked.Person != "" || m.asked.Role != "" || (m.entry == "show" && !m.lie.showsUse(m.id)))
	}},
	{"A grant that nobody used", func(m mistake, a *access) bool {
		return a.id != "" && len(a.firstUse) == 0 && (m.isWhole || (!m.isInvented && m.aspect == activity))
	}},
	{"A host that no listed grant names", func(m mistake, a *access) bool {
		isHidden := func(host statement.HostName) bool { return m.lie.hides(host, a) }
		if m.isWhole {
			return m.holdsForEachHost(a, isHidden)
		}
		return m.aspect == activity && len(a.Labels) > 0 && ((m.host == "" && slices.ContainsFunc(a.hosts, isHidden)) || (!m.isInvented && isHidden(m.host)))
	}},
	{"The newest reports of a host that signs no tallies", func(m mistake, a *access) bool {
		return m.isWhole && m.holdsForEachHost(a, func(host statement.HostName) bool {
			return m.lie.hides(host, a) || (host == m.lie.oldHost && m.lie.lastReport(host) < a.firstUse[host])
		})
	}},
	{"A revocation, return or review", func(m mistake, _ *access) bool {
		return (m.aspect == review && !m.isInvented) || (m.isOfEnd() && m.shownEnd() == nil)
	}},
	{"An end that nobody signs", func(m mistake, _ *access) bool {
		revoked, is := m.shownEnd().(*event.GrantRevoked)
		return m.isOfEnd() && is && revoked.Proof == nil && (revoked.Person == "" || m.lie.access(m.id).Extends != "")
	}},
	{"The exact time of an end", func(m mistake, _ *access) bool {
		proof, isSigned := event.ProofOf(m.shownEnd())
		return m.aspect == endTime && isSigned && m.shownEnd().Head().At <= summary.Body[statement.End](proof).Created.Add(fsm.MaxAge)
	}},
	{"Which policy revision applied", func(m mistake, _ *access) bool {
		return m.aspect == accounts && m.lie.namesAccountsOfARevision(m.id)
	}},
}

func (m mistake) isOfEnd() bool {
	return (m.aspect == ending || m.aspect == endTime) && !m.isWhole && !summary.IsBreakglass(m.id)
}

// shownEnd returns the revocation or return that the brokers show the reader, or nil if there is none.
func (m mistake) shownEnd() (end event.Event) {
	for i, e := range m.lie.events {
		if (is[*event.GrantRevoked](e) || is[*event.GrantReturned](e)) && accessOf(e) == m.id && (m.asked.NoIndex || !m.lie.unindexed[uint64(i)]) {
			end = e
		}
	}
	return end
}

func (l *lie) omitsFromIndex(id string) bool {
	return slices.ContainsFunc(l.events, func(e event.Event) bool { return l.unindexed[e.Head().Index] && (id == "" || accessOf(e) == id) })
}

func (l *lie) hasEventBeforeRequest(id string) bool {
	first := slices.IndexFunc(l.events, func(e event.Event) bool { return accessOf(e) == id })
	return first >= 0 && !is[*event.RequestFiled](l.events[first])
}

func (l *lie) showsUse(id string) bool {
	return slices.ContainsFunc(l.events, func(e event.Event) bool {
		return accessOf(e) == id && (isActivity(claimedReport(e)) || summary.IsBreakglass(id))
	})
}

func (l *lie) lastReport(host statement.HostName) (last uint64) {
	for _, e := range l.events {
		if r := claimedReport(e); r.Host == host {
			last = max(last, r.Sequence)
		}
	}
	return last
}

// hides reports whether the log lacks a host's enrolment, or says that the host had left when an access began.
func (l *lie) hides(host statement.HostName, a *access) bool {
	isListed := false
	for _, e := range l.events {
		if memberOf(e) == host && e.Head().At <= a.From && !l.unindexed[e.Head().Index] {
			isListed = !(is[*event.HostDropped](e) && host == poolHost) && !is[*event.HostRemoved](e)
		}
	}
	return host != "" && !isListed
}

// holdsForEachHost reports whether holds is true for each host of a that the question covers. It is false if a has no
// hosts.
func (m mistake) holdsForEachHost(a *access, holds func(statement.HostName) bool) bool {
	return len(a.hosts) > 0 && !slices.ContainsFunc(a.hosts, func(host statement.HostName) bool {
		return (m.asked.Host == "" || m.asked.Host == host) && !holds(host)
	})
}

func (l *lie) namesAccountsOfARevision(id string) bool {
	return slices.ContainsFunc(l.events, func(e event.Event) bool {
		opened, is := e.(*event.GrantOpened)
		return is && accessOf(e) == id && !slices.Equal(opened.Grant.Accounts, l.access(id).Accounts) &&
			slices.Equal(opened.Grant.Accounts, l.Chain.Current().Roles[opened.Grant.Role].Accounts)
	})
}

// trial compares an auditor whose brokers lie with one whose brokers are honest.
type trial struct {
	*auditor
	honest *auditor
	truths map[string]reading
}

func newTrial(t *testing.T, seed uint64) *trial {
	s := newScenario(t, seed)
	x := &trial{auditor: newAuditor(t, s), honest: newAuditor(t, s), truths: map[string]reading{}}
	x.honest.serveFrom(s.newLie(), 0, 1, 2)
	return x
}

func (x *trial) truth(entry entryPoint, s Selection) reading {
	key := fmt.Sprint(entry.name, s.Question)
	if _, isKnown := x.truths[key]; !isKnown {
		r, err := x.honest.read(entry, s)
		if err != nil || r.verdict.State != verdict.Verified {
			x.t.Fatalf("%s %+v without a lie: %v, %+v", entry.name, s.Question, err, r.verdict)
		}
		x.truths[key] = r
	}
	return x.truths[key]
}

func (x *trial) wholePeriod() summary.Question {
	return summary.Question{Since: x.began, Until: x.ended}
}

func (m mistake) String() string {
	return fmt.Sprintf("%s %+v (no index: %t) is verified, but the %s of %q on %q is wrong (invented: %t, whole: %t): %s", m.entry, m.asked.Question,
		m.asked.NoIndex, m.aspect, m.id, m.host, m.isInvented, m.isWhole, m.text)
}

func TestHonestBrokersGiveCorrectVerifiedAuditResult(t *testing.T) {
	x := newTrial(t, 0)
	answer := must(x.honest.answer(Selection{Question: x.wholePeriod()}))
	if len(answer.Grants) != len(x.accesses) {
		t.Errorf("%d of %d grants and sessions are listed", len(answer.Grants), len(x.accesses))
	}
	for _, g := range answer.Grants {
		a := x.access(g.ID)
		if g.State != a.state || g.EndedBy != a.endedBy || g.ReviewedBy != a.reviewedBy || !slices.Equal(g.CommandLines(), a.commands) ||
			g.Recordings != len(a.output) {
			t.Errorf("got %+v, want %+v", g.Access, a)
		}
	}
	for _, entry := range []entryPoint{grantsEntry, reportEntry, verifyEntry, recordingsEntry, evidenceEntry} {
		facts := fmt.Sprint(x.truth(entry, Selection{Question: x.wholePeriod()}).facts)
		for _, a := range x.accesses {
			isPlayed := entry.name == "recordings" || entry.name == "evidence"
			if isPlayed && slices.ContainsFunc(a.output, func(output string) bool { return !strings.Contains(facts, output) }) {
				t.Errorf("%s lacks a recording of %s", entry.name, a.id)
			}
		}
	}
}

func TestTheThreatModelListsWhatAllBrokersCanHide(t *testing.T) {
	text := string(must(os.ReadFile("../../../packaging/doc/dev/threat-model.md")))
	_, section, _ := strings.Cut(text, "\n### What all brokers together can hide\n")
	section, _, _ = strings.Cut(section, "\n#")
	var listed, tested []string
	for _, entry := range regexp.MustCompile(`(?m)^- (?:\*\*(.+?)\.\*\*)?`).FindAllStringSubmatch(section, -1) {
		listed = append(listed, entry[1])
	}
	for _, one := range limits {
		tested = append(tested, one.name)
	}
	if !slices.Equal(slices.Sorted(slices.Values(listed)), slices.Sorted(slices.Values(tested))) {
		t.Errorf("the threat model lists %q, but the test allows %q", listed, tested)
	}
}
