package accesscheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// verdictOf returns the state and the reason codes of a's verdict, separated by spaces.
func verdictOf(a *Access) string {
	v := a.Verdict()
	words := []string{string(v.State)}
	for _, r := range v.Reasons {
		words = append(words, string(r.Code))
	}
	return strings.Join(slices.Compact(words), " ")
}

func TestVerdictIsIncompleteForMissingDataAndFailedForAlteredData(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*story)
		want   string
	}{
		"nothing is changed":  {func(*story) {}, "verified"},
		"a chunk is missing":  {dropChunks(2, 2), "incomplete missing"},
		"a chunk is altered":  {alterThird, "failed altered missing"},
		"a report is missing": {dropReports(4, 4), "incomplete reports-missing"},
		"the end is not due":  {func(s *story) { dropReports(5, 5)(s); s.in.Now = s.at(100) }, "incomplete running"},
		"the chunks expired": {func(s *story) {
			s.in.Now = s.at(31 * statement.Day)
			s.chunks = nil
		}, "incomplete expired"},
		"nobody approved it": {func(s *story) { s.dossier.Decisions = nil }, "failed unapproved"},
		"brokers opened a longer grant": {func(s *story) {
			opened := s.grant
			opened.Until++
			s.more = []event.Event{&event.GrantOpened{Grant: opened}}
		}, "failed unapproved"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			c.change(s)
			if _, _, texts := s.read(); verdictOf(s.access) != c.want {
				t.Errorf("got %q, want %q\n%q", verdictOf(s.access), c.want, texts)
			}
		})
	}
	if got := verdictOf(&Access{}); got != "" {
		t.Errorf("the zero access is %q", got)
	}
}

func TestRecordingWithLoggedGapIsIncompleteEvenBeforeItIsRead(t *testing.T) {
	s := newStory(t)
	s.reports[2].Anchor.Gaps = 1
	s.read()
	rec := s.access.Recordings[0]
	rec.isRead = false
	rec.reasons = nil
	if got := verdictOf(s.access); got != "incomplete gap" {
		t.Errorf("got %q", got)
	}
	if !rec.Overlaps(s.at(3000), 0) || rec.Overlaps(s.at(3601), 0) {
		t.Error("a recording with a gap must count until the grant ends, and no longer")
	}
}

func TestProcessesThatOutliveARecordingDoNotMakeItsGrantIncomplete(t *testing.T) {
	for gaps, want := range map[uint64]string{1: "verified", 2: "incomplete gap"} {
		s := newStory(t)
		s.reports[2].Anchor.Gaps = gaps
		s.reports[2].Why = "processes " + statement.Outlived + ": tmux: server"
		_, _, texts := s.read()
		if got := verdictOf(s.access); got != want || !strings.Contains(fmt.Sprint(texts), "tmux") {
			t.Errorf("%d gaps: got %q, want %q, and the gap in %q", gaps, got, want, texts)
		}

		rec := s.access.Recordings[0]
		rec.isRead = false
		rec.reasons = nil
		s.access.IsPlayed = true
		if got := verdictOf(s.access); got != "incomplete gap" {
			t.Errorf("%d gaps: playing it gives %q", gaps, got)
		}
	}
}

func TestApprovalByNonApproverCannotHideHostsOrSessions(t *testing.T) {
	for _, who := range []statement.Person{"nobody", "mallory", "alice"} {
		for name, narrow := range map[string]func(*statement.Decision){
			"a host":          func(d *statement.Decision) { d.Hosts = []statement.HostName{"db1"} },
			"a later session": func(d *statement.Decision) { d.Duration = 90 },
		} {
			t.Run(fmt.Sprint(who, " hides ", name), func(t *testing.T) {
				d := brokertest.New(t, withRecordings)
				key := brokertest.Key(t)
				d.Keys["nobody"] = brokertest.Key(t)
				enrolment := d.Enrolment("db1", "db", key) // a grant does not cover a machine that is newer than its request
				request := d.SignRequest("alice", "db-admin", "db1", 3600, key, func(r *statement.Request) { r.Hosts = append(r.Hosts, "db2") })
				s := storyOf(d, "db1", key, enrolment,
					broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil)}})
				s.expect(t, "12345", "reports-missing")
				s.dossier.Decisions = append(s.dossier.Decisions, d.Approve(who, request, narrow))
				s.expect(t, "", "unapproved")
			})
		}
	}
}

// sudoUnder turns the story into a sudo run as hosts up to 0.3.0 report it when the login has another grant that ends
// sooner. The session's reports name the login's grant, and only the command's report names the grant that allowed
// sudo.
func (s *story) sudoUnder(login broker.GrantID) {
	s.record(func(h *recording.Header) {
		h.Grant = login
		h.Service = "sudo"
		h.Account = "root"
	})
	ran := s.reports[0]
	ran.What = statement.CommandRan
	ran.Command = "/bin/bash"
	for i := range s.reports[:4] {
		s.reports[i].Grant = string(login)
	}
	s.reports = slices.Insert(s.reports, 1, ran)
	for i := range s.reports {
		s.reports[i].Sequence = uint64(i + 1)
		if i < 5 {
			s.reports[i].Service = "sudo"
			s.reports[i].Account = "root"
		}
	}
}

func TestASudoRunBelongsToTheGrantThatAllowedIt(t *testing.T) {
	login := broker.GrantID("g-" + firstID)
	s := newStory(t)
	s.sudoUnder(login)
	s.expect(t, "12345", "")
	if rec := s.access.Recordings[0]; rec.Under != string(login) || rec.Command != "/bin/bash" || verdictOf(s.access) != "verified" {
		t.Errorf("%+v is %s", rec, verdictOf(s.access))
	}

	t.Run("a later session of that name does not", func(t *testing.T) {
		s := newStory(t)
		s.sudoUnder(login)
		opened := s.reports[0]
		anchor := s.reports[3]
		anchor.Anchor = &statement.Anchor{ID: "b" + firstID[1:], Last: true}
		opened.Sequence = 7
		anchor.Sequence = 8
		s.reports = append(s.reports, opened, anchor)
		s.expect(t, "12345", "")
	})
	t.Run("nor a chunk of a third grant", func(t *testing.T) {
		s := newStory(t)
		s.sudoUnder(login)
		replaceThird(func(h *recording.Header) { h.Grant = broker.GrantID("g-b" + firstID[1:]) })(s)
		s.expect(t, "1245", "foreign 3-3, missing 3-3")
	})
	t.Run("without the other grant's reports it is incomplete", func(t *testing.T) {
		s := newStory(t)
		s.sudoUnder(login)
		s.reports = []statement.Report{s.reports[1], s.reports[5]}
		s.reports[0].Sequence = 1
		s.reports[1].Sequence = 2
		s.expect(t, "", "elsewhere")
		if verdictOf(s.access) != "incomplete elsewhere" {
			t.Error(verdictOf(s.access))
		}
	})
	t.Run("also if only the other role is recorded", func(t *testing.T) {
		d := brokertest.New(t, func(doc *policy.Document) {
			withRecordings(doc)
			role := doc.Roles["db-admin"]
			role.Record = policy.RecordNone
			doc.Roles["db-admin"] = role
		})
		key := brokertest.Key(t)
		s := storyOf(d, "db1", key, d.Enrolment("db1", "db", key), d.Dossier("alice", "db-admin", "db1", 3600, key, "bob"))
		s.sudoUnder(login)
		s.expect(t, "12345", "")
		if !s.access.IsRecorded() {
			t.Error("a search would skip the grant")
		}
	})
}

func TestAuditorIsNotToldToWaitForAHostThatWasRemoved(t *testing.T) {
	for name, now := range map[string]statement.Seconds{"during the grant": 100, "after the grant": statement.Day} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			s.reports = s.reports[:2]
			s.in.Now = s.at(now)
			advisesHostShow := func() bool {
				s.read()
				return strings.Contains(fmt.Sprint(s.access.Verdict().Reasons), "host show db1")
			}
			if !advisesHostShow() {
				t.Errorf("an enrolled host should be checked: %v", s.access.Verdict())
			}
			s.remove("dave", 90)
			if advisesHostShow() || !strings.Contains(fmt.Sprint(s.access.Verdict()), "no longer enrolled") {
				t.Errorf("a removed host cannot be checked: %v", s.access.Verdict())
			}
		})
	}
}
