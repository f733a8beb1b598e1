package accesscheck

import (
	"cmp"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var (
	frank     = must(signtest.NewAgeIdentity())
	recipient = policy.Recipient(frank.Recipient().String())
	firstID   = statement.RecordingID(strings.Repeat("a", 26))
)

func withRecordings(doc *policy.Document) {
	doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: 30 * statement.Day}
	for name, role := range doc.Roles {
		role.Record = policy.RecordOn
		doc.Roles[name] = role
	}
}

// story is the fixture of these tests: a grant for alice on one host, with a login that was recorded in five chunks. A
// test changes some of its fields and then calls read.
type story struct {
	*brokertest.Deployment
	host       statement.HostName
	key        ssh.Signer
	dossier    broker.Dossier
	grant      broker.Grant
	enrolment  statement.Proof
	reports    []statement.Report    // opened, the hash after 2 chunks, the final hash, closed, grant ended
	signers    map[uint64]ssh.Signer // by sequence number, for the reports that key does not sign
	more       []event.Event
	chunks     [][]byte
	others     [][][]byte // the chunks that b2, b3 and so on store
	identities []age.Identity
	in         Input
	access     *Access // the result of the last call to read
}

func newStory(t *testing.T) *story {
	d := brokertest.New(t, withRecordings)
	key := brokertest.Key(t)
	enrolment := d.Enrolment("db1", "db", key)
	return storyOf(d, "db1", key, enrolment, d.Dossier("alice", "db-admin", "db1", 3600, key, "bob"))
}

func storyOf(d *brokertest.Deployment, host statement.HostName, key ssh.Signer, enrolment statement.Proof, dossier broker.Dossier) *story {
	s := &story{Deployment: d, host: host, key: key, enrolment: enrolment, dossier: dossier, signers: map[uint64]ssh.Signer{},
		grant: must(broker.Prove(d.Chain, dossier)), identities: []age.Identity{frank}}
	s.in = Input{ID: string(s.grant.ID), Now: s.at(7200)}
	s.record(nil)
	return s
}

func (s *story) at(seconds statement.Seconds) statement.Time { return s.grant.From.Add(seconds) }

// record creates the five chunks and the host's reports. If edit is not nil, it changes the header of each chunk.
func (s *story) record(edit func(*recording.Header)) {
	s.chunks = nil
	for range 5 {
		s.chunks = append(s.chunks, s.seal(uint64(len(s.chunks)+1), s.key, edit))
	}
	s.reports = nil
	s.report(statement.SessionOpened, 10, nil)
	s.report(statement.SessionRecorded, 30, &statement.Anchor{ID: firstID, Pieces: 2, Newest: s.hash(2)})
	s.report(statement.SessionRecorded, 60, &statement.Anchor{ID: firstID, Pieces: 5, Newest: s.hash(5), Last: true})
	s.report(statement.SessionClosed, 60, nil)
	s.report(statement.GrantEnded, 3600, nil)
}

func (s *story) report(what statement.ReportWhat, at statement.Seconds, anchor *statement.Anchor) {
	r := statement.Report{Head: s.Head(statement.KindReport, ""), Sequence: uint64(len(s.reports) + 1), What: what,
		Grant: string(s.grant.ID), Session: "s-1", Service: "sshd", Account: s.grant.Accounts[0], At: s.at(at), Anchor: anchor}
	r.Host = s.host
	r.Created = r.At
	r.NotAfter = r.At + 60
	if what == statement.GrantEnded {
		r.Session = ""
		r.Service = "pim-hostd"
		r.Account = ""
	}
	s.reports = append(s.reports, r)
}

func (s *story) hash(number uint64) statement.Hash {
	return must(recording.ParsePiece(s.chunks[number-1])).Proof.Hash()
}

// seal returns an encrypted and signed chunk with the given events. Without events, the chunk's output is its own number.
func (s *story) seal(number uint64, key ssh.Signer, edit func(*recording.Header), events ...recording.Event) []byte {
	h := recording.Header{Deployment: s.Chain.Deployment(), Host: s.host, Grant: s.grant.ID, Session: "s-1", Service: "sshd",
		Account: s.grant.Accounts[0], Recording: firstID, Began: s.at(10), Number: number,
		Until: s.at(statement.Seconds(10 + 10*number)), Last: number == 5}
	if number > 1 {
		h.Previous = s.hash(number - 1)
	}
	if edit != nil {
		edit(&h)
	}
	if len(events) == 0 {
		events = append(events, recording.Event{Kind: recording.KindOutput, At: time.Second, Data: fmt.Append(nil, number)})
	}
	var data []byte
	for _, e := range events {
		data = e.Append(data)
	}
	return must(must(recording.Seal(h, data, []policy.Recipient{recipient}, key)).Encode())
}

func filed(d broker.Dossier) []event.Event {
	events := []event.Event{&event.RequestFiled{Proof: d.Request}}
	for _, decision := range d.Decisions {
		events = append(events, &event.DecisionFiled{Request: d.Stem().Request(), Proof: decision})
	}
	return events
}

func storeOf(name string, pieces [][]byte) Store {
	return Store{name, func(Listed) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for _, p := range pieces {
				if !yield(p, nil) {
					return
				}
			}
		}
	}}
}

// read verifies and plays the recordings. It returns their output, a list of the remarks' kinds and number ranges, and
// the remarks' full texts.
func (s *story) read() (played, remarks string, texts []string) {
	in := s.in
	in.Chain = s.Chain
	in.Events = append(filed(s.dossier), &event.HostEnrolled{Host: s.host, Proof: s.enrolment})
	in.Events = append(in.Events, s.more...)
	for _, r := range s.reports {
		proof := must(statement.Sign(r, cmp.Or(s.signers[r.Sequence], s.key)))
		in.Events = append(in.Events, &event.HostReported{Host: r.Host, Proof: proof})
	}
	stores := []Store{storeOf("b1", s.chunks)}
	for i, pieces := range s.others {
		stores = append(stores, storeOf(fmt.Sprint("b", i+2), pieces))
	}
	var short []string
	note := func(r Remark) {
		word := string(r.Kind)
		if r.First != 0 {
			word += fmt.Sprintf(" %d-%d", r.First, r.Last)
		}
		short = append(short, word)
		texts = append(texts, r.Text)
	}
	a := Open(in)
	s.access = a
	for _, rec := range a.Recordings {
		must(a.Read(rec, stores, s.identities, func(step Step) error {
			if step.Remark != nil {
				note(*step.Remark)
			}
			for _, e := range step.Events {
				if e.Kind == recording.KindOutput {
					played += string(e.Data)
				}
			}
			return nil
		}))
	}
	for _, r := range a.Remarks {
		note(r)
	}
	return played, strings.Join(short, ", "), texts
}

func (s *story) expect(t *testing.T, played, remarks string) {
	t.Helper()
	if gotPlayed, got, texts := s.read(); gotPlayed != played || got != remarks {
		t.Errorf("played %q with %q, want %q with %q\n%s", gotPlayed, got, played, remarks, strings.Join(texts, "\n"))
	}
	s.expectSameInBatches(t, played, remarks)
}
