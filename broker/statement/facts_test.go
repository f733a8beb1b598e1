package statement_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// facts collects the results of a report's query methods, so that a test can compare them at once.
type facts struct {
	Ahead, CaughtUp bool
	Left            statement.Residue
	Skew            statement.Seconds
}

func factsOf(r statement.Report) facts {
	skew, _ := r.ClockSkew()
	return facts{r.IsEndAhead(), r.IsCaughtUp(), r.LeftBehind(), skew}
}

func reportOf(what statement.ReportWhat, why string, items ...string) statement.Report {
	r := statement.Report{Head: hostHead(statement.KindReport), Sequence: 1, What: what, Grant: grantID,
		Service: "pim-hostd", At: day, Why: why, Items: items}
	if what == statement.HostReady {
		r.Grant = ""
		r.Mode = statement.Enforcing
		r.Version = "0.3.0"
	}
	return r
}

func openStored[T statement.Body](t *testing.T, name string) (T, statement.Proof) {
	t.Helper()
	p, err := statement.ParseProof(read(t, name+".proof.json"))
	if err != nil {
		t.Fatal(err)
	}
	opened, err := statement.Open(p)
	if err != nil {
		t.Fatal(err)
	}
	return opened.Body.(T), p
}

// The code of release 0.3.0 wrote and signed the files in testdata/0.3.0. Never update them.
func TestReportsSignedByAnOlderReleaseKeepTheirMeaning(t *testing.T) {
	for name, want := range map[string]facts{
		"end-ahead": {Ahead: true},
		"caught-up": {CaughtUp: true},
		"skew":      {Skew: -30},
		"residue": {Left: statement.Residue{More: 2, Cleared: "nothing ran under it on this host",
			Beside: []string{grantID}, MoreBeside: true, Findings: []statement.Finding{
				{Change: "planted", Kind: "sudo rules", Text: "planted: /etc/sudoers.d/x: sudo rules, mode 0440"},
				{Change: "changed", Kind: "uid 0", Text: "changed: /etc/passwd:toor: account, uid 0, gid 0"},
				{Change: "planted", Kind: "process", Text: "planted: process 7: nc -l, uid 0, in /x.scope, detached"},
				{Change: "unknown", Text: "unknown: surface: it could not be read: timeout"},
			}}},
	} {
		t.Run(name, func(t *testing.T) {
			stored, p := openStored[statement.Report](t, "0.3.0/"+name)
			sent := sign(t, stored.WithFields(), signtest.Ed25519("db1"))
			golden(t, "rules7-"+name+".json", sent.Payload)
			opened, err := statement.Open(sent)
			if err != nil {
				t.Fatal(err)
			}
			withFields := opened.Body.(statement.Report)
			reworded := withFields
			reworded.Why = "other words"
			reworded.Items = []string{"other words"}
			for form, r := range map[string]statement.Report{"stored": stored, "with fields": withFields, "reworded": reworded} {
				if diff := cmp.Diff(want, factsOf(r)); diff != "" {
					t.Errorf("%s (-want +got):\n%s", form, diff)
				}
			}
			if stored.HasFields() || !withFields.HasFields() {
				t.Error("HasFields does not tell the forms apart")
			}
			if back, err := statement.Encode(withFields.WithoutFields()); err != nil || string(back) != string(p.Payload) {
				t.Errorf("without its fields it is %s (%v)", back, err)
			}
			if name == "residue" && !reflect.DeepEqual(want.Left.Items(), stored.Items) {
				t.Errorf("this build writes %q", want.Left.Items())
			}
		})
	}
}

func TestRestoreMessageFromAnOlderReleaseStillSaysWhereItsBackupEnds(t *testing.T) {
	r, _ := openStored[statement.Restore](t, "0.3.0/restore")
	end, said := r.BackupEnd()
	if !said || end != (statement.BackupEnd{Events: 890, Epoch: 1}) || r.Excuses(1, 890) || !r.Excuses(1, 891) {
		t.Errorf("%q is read as %+v", r.Despite, end)
	}
	r.Despite = ""
	r.Backup = end
	r.Extra = `{"later":1}`
	golden(t, "rules7-restore.json", sign(t, r, signtest.Ed25519("alice")).Payload)
}

func TestGrantEndReportInTheOldFormatStillSaysIfItWasSentOutOfOrder(t *testing.T) {
	for _, order := range []statement.Order{statement.Ahead, statement.CaughtUp} {
		for _, why := range []string{"", "revoked", "x" + strings.Repeat("é", statement.MaxReason/2-1)} {
			r := reportOf(statement.GrantEnded, why)
			r.Order = order
			old := r.WithoutFields()
			if _, err := statement.Encode(old); err != nil || old.HasFields() || !cmp.Equal(factsOf(old), factsOf(r)) {
				t.Errorf("%s, %.20q: %.40q (%v)", order, why, old.Why, err)
			}
		}
	}
}

func TestMisplacedOrOversizedReportFieldsAreRefused(t *testing.T) {
	finding := statement.Finding{Text: "x"}
	residue := func(found statement.Residue) func(*statement.Report) {
		return func(r *statement.Report) {
			r.What = statement.ResidueFound
			r.Items = []string{"x"}
			r.Residue = &found
		}
	}
	for what, change := range map[string]func(*statement.Report){
		"an unknown order": func(r *statement.Report) { r.Order = "late" },
		"a login that caught up": func(r *statement.Report) {
			r.What = statement.SessionOpened
			r.Order = statement.CaughtUp
		},
		"an end with findings":      func(r *statement.Report) { r.Residue = &statement.Residue{} },
		"an end with a skew":        func(r *statement.Report) { r.Skew = 1 },
		"an endless skew":           func(r *statement.Report) { *r = reportOf(statement.HostReady, ""); r.Skew = -1 << 63 },
		"an empty finding":          residue(statement.Residue{Findings: make([]statement.Finding, 1)}),
		"a finding with an escape":  residue(statement.Residue{Findings: []statement.Finding{{Text: "\x1b[2J"}}}),
		"a long kind":               residue(statement.Residue{Findings: []statement.Finding{{Text: "x", Kind: strings.Repeat("k", 33)}}}),
		"a negative count":          residue(statement.Residue{Findings: []statement.Finding{finding}, More: -1}),
		"another grant without ID":  residue(statement.Residue{Findings: []statement.Finding{finding}, Beside: []string{"x"}}),
		"a clearance on two lines":  residue(statement.Residue{Findings: []statement.Finding{finding}, Cleared: "a\nb"}),
		"extra that is no object":   func(r *statement.Report) { r.Extra = `[1]` },
		"extra that is empty":       func(r *statement.Report) { r.Extra = `{}` },
		"extra out of order":        func(r *statement.Report) { r.Extra = `{"b":1,"a":1}` },
		"extra with a name twice":   func(r *statement.Report) { r.Extra = `{"a":1,"a":1}` },
		"extra with a long number":  func(r *statement.Report) { r.Extra = `{"a":1.0}` },
		"extra that is too large":   func(r *statement.Report) { r.Extra = statement.Extra(`{"a":"` + strings.Repeat("x", 2041) + `"}`) },
		"extra that adds a sibling": func(r *statement.Report) { r.Extra = `{"a":1},"why":"x"` },
		"bad extra in a batch": func(r *statement.Report) {
			r.What = statement.ReportsBatched
			r.Batch = []statement.Routine{{What: statement.SessionOpened, Service: "sshd", At: day, Extra: `1`}}
		},
	} {
		r := reportOf(statement.GrantEnded, "")
		change(&r)
		if payload, err := statement.Encode(r); err == nil {
			t.Errorf("%s is accepted: %s", what, payload)
		}
	}
	restore, _ := openStored[statement.Restore](t, "0.3.0/restore")
	for _, end := range []statement.BackupEnd{{Epoch: 1}, {Events: restore.Size + 1}, {Events: 1, Epoch: restore.Epoch}} {
		restore.Backup = end
		if _, err := statement.Encode(restore); err == nil {
			t.Errorf("a backup that ends at %+v is accepted", end)
		}
	}
}

func TestReportKeepsOptionalFieldsAddedByANewerRelease(t *testing.T) {
	const later = `{"a":[1,{"b":null}],"z":"<é\n>"}`
	batch := reportOf(statement.ReportsBatched, "")
	batch.Batch = []statement.Routine{{What: statement.SessionOpened, Service: "sshd", At: day, Extra: later}}
	opened, err := statement.Open(sign(t, batch, signtest.Ed25519("db1")))
	if err != nil {
		t.Fatal(err)
	}
	got := opened.Body.(statement.Report)
	if !got.HasFields() || got.WithoutFields().HasFields() {
		t.Error("an extra field in a batch is overlooked")
	}
	for _, one := range got.Each() {
		if one.Extra != later {
			t.Errorf("it has become %s", one.Extra)
		}
	}
}

// FuzzExtra searches for an Extra that is signed, and then does not open or has changed.
func FuzzExtra(f *testing.F) {
	for _, seed := range []string{`{"a":[1e+21,-0.5,"\u0001 \"<\u2028"]}`, "{\"a\":\"\u2028\"}", `{"a":1e999}`, `null`, ` {"a":1}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, extra string) {
		r := reportOf(statement.GrantEnded, "")
		r.Extra = statement.Extra(extra)
		if _, err := statement.Encode(r); err != nil {
			return
		}
		opened, err := statement.Open(sign(t, r, signtest.Ed25519("db1")))
		if err != nil || opened.Body.(statement.Report).Extra != r.Extra {
			t.Errorf("%q opens as %+v (%v)", extra, opened.Body, err)
		}
	})
}

// FuzzSentences searches for a report whose facts change with its form, or when its items are written again.
func FuzzSentences(f *testing.F) {
	f.Add("revoked"+statement.WhyAhead, "not by this grant: x\nplanted: a: keys\nand 3 more\nbeside: g-a, and others: open in the same time")
	f.Add(statement.WhyCaughtUp, "clock_skew: clock: this clock is +9 s from the clock of the last broker that answered")
	f.Fuzz(func(t *testing.T, why, lines string) {
		for _, what := range []statement.ReportWhat{statement.GrantEnded, statement.ResidueFound, statement.HostReady} {
			r := reportOf(what, why, strings.Split(lines, "\n")...)
			again := r
			if what == statement.ResidueFound {
				again.Items = r.LeftBehind().Items()
			}
			for _, other := range []statement.Report{r.WithFields(), r.WithFields().WithoutFields(), again} {
				if diff := cmp.Diff(factsOf(r), factsOf(other), cmpopts.EquateEmpty()); diff != "" {
					t.Errorf("%s (-before +after):\n%s", what, diff)
				}
			}
		}
	})
}
