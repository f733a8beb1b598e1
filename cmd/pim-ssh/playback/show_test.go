package playback

import (
	"context"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
)

func TestMissingChunkIsReportedDespiteManyHarmlessNotes(t *testing.T) {
	env, written := newEnv(t)
	a := &accesscheck.Access{ID: "g-1"}
	for range maxRepeated {
		a.Remarks = append(a.Remarks, accesscheck.Remark{Kind: accesscheck.Expired})
	}
	a.Remarks = append(a.Remarks, accesscheck.Remark{Kind: accesscheck.Missing, Text: "piece 2 is missing"})
	show := NewShow(env, Options{List: true})
	if err := show.Finish(show.Access(t.Context(), a, noStores)); err == nil || !strings.Contains(written(), "piece 2 is missing") {
		t.Errorf("%v:\n%s", err, written())
	}
}

func noStores(context.Context, *accesscheck.Recording) []accesscheck.Store { return nil }

func TestPlaybackWarnsThatHostsMayBeMissingIfGrantSelectedThemByLabel(t *testing.T) {
	env, written := newEnv(t)
	a := &accesscheck.Access{ID: "g-1", Grant: &broker.Grant{Labels: map[string]string{"tier": "db"}}}
	show := NewShow(env, Options{List: true})
	if err := show.Finish(show.Access(t.Context(), a, noStores)); err != nil || !strings.Contains(written(), "hide everything from one of the hosts") {
		t.Errorf("%v:\n%s", err, written())
	}
}

func TestSearchUsesTheFullSudoCommandEvenIfTheAuditLogTruncatedIt(t *testing.T) {
	for inRecord, whole := range map[string]string{
		`psql -c "drop table \"t\""`: `psql -c 'drop table "t"'`,
		`psql -c "select…`:           `psql -c 'select 1; drop table "t"'`,
	} {
		env, written := newEnv(t)
		h := newHeading(&accesscheck.Access{}, &accesscheck.Recording{Command: inRecord})
		h.complete(accesscheck.Step{Events: []recording.Event{recording.NewEvent(0, recording.Begin{Command: whole})}})
		search := newSearchView(env, `table "t"`)
		text := newTextView(env)
		for _, v := range []view{search, text} {
			must(0, v.begin(h))
			must(0, v.end(verified))
			must(0, v.close())
		}
		got := written()
		if !strings.Contains(got, "found in 1 of 1") || strings.Contains(got, "* the full command: "+whole) != strings.HasSuffix(inRecord, "…") {
			t.Error(got)
		}
	}
}

func TestPlayingOneRecordingReportsOnlyTheProblemsOfItsOwnSession(t *testing.T) {
	env, written := newEnv(t)
	a := accesscheck.Open(accesscheck.Input{ID: "g-1", Chain: brokertest.New(t, nil).Chain})
	a.Recordings = []*accesscheck.Recording{{Listed: accesscheck.Listed{ID: "abcd", Session: "s-1"}}}
	a.Remarks = []accesscheck.Remark{{Kind: accesscheck.Forged, Session: "s-1", Text: "of this one"},
		{Kind: accesscheck.Forged, Session: "s-2", Text: "of another"}}
	show := NewShow(env, Options{List: true, Recording: "abcd"})
	err := show.Finish(show.Access(t.Context(), a, noStores))
	if got := written(); err == nil || !strings.Contains(got, "of this one") || strings.Contains(got, "of another") {
		t.Errorf("%v:\n%s", err, got)
	}
}
