package evidence

import (
	"cmp"
	"encoding/json/v2"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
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

var recipient = policy.Recipient(must(signtest.NewAgeIdentity()).Recipient().String())

// story is an audit log in which alice has a recorded login on db1, while erin runs a command there under another grant.
type story struct {
	*brokertest.Deployment
	*brokertest.Log
	host, secondLog ssh.Signer
	grant           broker.Grant
	chunks          [][]byte
	reports         uint64
	config          Config
	others          []AuditLog
	causes          []event.Event
	hasAllHosts     bool
	missing         []verdict.Reason
}

func newStory(t testing.TB) *story {
	s := &story{host: brokertest.Key(t), secondLog: brokertest.Key(t)}
	s.Deployment = brokertest.New(t, func(doc *policy.Document) {
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: 30 * statement.Day}
		role := doc.Roles["db-admin"]
		role.Record = policy.RecordOn
		doc.Roles["db-admin"] = role
		key := func() statement.Key { return must(statement.KeyOf(brokertest.Key(t).PublicKey())) }
		doc.Brokers["b2"] = policy.Broker{Address: "b2:7443", Identity: key(), CA: key(),
			Log: must(statement.KeyOf(s.secondLog.PublicKey()))}
	})
	s.Log = s.NewLog(brokertest.Now())
	s.Add(&event.HostEnrolled{Host: "db1", Proof: s.Enrolment("db1", "db", s.host)})
	s.revise(nil)
	erins := s.open("erin")
	s.grant = s.open("alice")
	id := string(s.grant.ID)
	anchor := statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26)), Pieces: 3, Last: true}
	for number := range anchor.Pieces {
		h := recording.Header{Deployment: s.Chain.Deployment(), Host: "db1", Grant: s.grant.ID, Session: "s-1", Service: "sshd",
			Account: "postgres", Recording: anchor.ID, Began: s.grant.From + 10, Number: number + 1, Previous: anchor.Newest,
			Until: s.grant.From + 10, Last: number == 2}
		piece := must(recording.Seal(h, recording.Event{Kind: recording.KindOutput, Data: []byte("psql")}.Append(nil),
			[]policy.Recipient{recipient}, s.host))
		s.chunks = append(s.chunks, must(piece.Encode()))
		anchor.Newest = piece.Proof.Hash()
	}
	s.report(statement.Report{What: statement.SessionOpened, Grant: id, Session: "s-1", Service: "sshd", Account: "postgres"})
	s.report(statement.Report{What: statement.CommandRan, Grant: string(erins.ID), Service: "sudo", Account: "root",
		Command: "/bin/erins-affair"})
	s.report(statement.Report{What: statement.SessionRecorded, Grant: id, Session: "s-1", Service: "sshd", Account: "postgres",
		Anchor: &anchor})
	s.report(statement.Report{What: statement.SessionClosed, Grant: id, Session: "s-1", Service: "sshd", Account: "postgres"})
	s.Add(&event.GrantReturned{Grant: s.grant.ID, Person: "alice", Proof: s.Sign(statement.End{
		Head: s.Head(statement.KindEnd, "alice"), Grant: id, How: statement.Return, Reason: "done"}, "alice")})
	s.report(statement.Report{What: statement.GrantEnded, Grant: id, Service: "pim-hostd"})
	s.config.Now = s.grant.From + 7200
	return s
}

func (s *story) revise(edit func(*policy.Document)) {
	s.AdoptPolicy(s.SignPolicy(s.NextPolicy(edit), "dave"))
}

func (s *story) open(person statement.Person) broker.Grant {
	d := s.Dossier(person, "db-admin", "db1", 3600, brokertest.Key(s.T), "bob")
	g := must(broker.Prove(s.Chain, d))
	id := d.Stem().Request()
	s.Add(&event.RequestFiled{Request: id, Person: person, Role: g.Role, Proof: d.Request},
		&event.DecisionFiled{Request: id, Person: "bob", Verdict: statement.Approve, Proof: d.Decisions[0]},
		&event.GrantOpened{By: d.Decisions[0].Hash(), Grant: g})
	return g
}

func (s *story) report(r statement.Report) {
	s.reports++
	r.Head = s.Head(statement.KindReport, "")
	r.Sequence = s.reports
	r.At = s.grant.From + 10
	r.Host = "db1"
	r.Created = r.At
	s.Add(&event.HostReported{Host: "db1", Proof: must(statement.Sign(r, s.host))})
}

// auditLog returns the events so far as an audit log, with a checkpoint that the named broker signs.
func (s *story) auditLog(name statement.BrokerName, key ssh.Signer) AuditLog {
	var leaves [][]byte
	for i, e := range s.Events {
		event.Stamp(e, uint64(i), e.Head().At)
		leaves = append(leaves, must(event.Encode(e)))
	}
	files := map[string][]byte{}
	source := func(name string) ([]byte, error) { return files[name], nil }
	head, grown, err := tiles.Grow(statement.LogHead{}, source, leaves)
	for _, file := range must(grown, err) {
		files[file.Path] = file.Data
	}
	c := logtree.Checkpoint{Deployment: s.Chain.Deployment(), LogHead: head}
	return AuditLog{logtree.Signed{Checkpoint: c, Broker: name, Text: must(logtree.Sign(c, key))}, source}
}

func (s *story) signer(person statement.Person) Signer {
	return func(encode func(statement.Head) ([]byte, error)) (statement.Proof, error) {
		return statement.SignPayload(Kind, must(encode(s.Head(Kind, person))), s.Keys[person])
	}
}

func (s *story) writeTo(dir string, sign Signer) (Verdict, error) {
	config := s.config
	config.Chain = s.Chain
	config.Record = s.auditLog("b1", s.LogKey)
	w, err := Create(dir, config)
	if err != nil {
		return Verdict{}, err
	}
	defer w.Discard()
	pieces := func(accesscheck.Listed) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for i := 0; i < len(s.chunks) && yield(s.chunks[i], nil); i++ {
			}
		}
	}
	_, err = w.Add(Gathered{Own: s.Events, Causes: s.causes, Input: accesscheck.Input{ID: string(s.grant.ID), Chain: s.Chain, Events: s.Events, Now: config.Now,
		AllHosts: s.hasAllHosts},
		Stores: func(*accesscheck.Recording) []accesscheck.Store {
			return []accesscheck.Store{{Name: "b1", Chunks: pieces}}
		}})
	w.AddMissing(s.missing...)
	verdict, errFinish := w.Finish(s.others, sign)
	return verdict, cmp.Or(err, errFinish)
}

func (s *story) write() (string, Verdict) {
	s.T.Helper()
	dir := filepath.Join(s.T.TempDir(), "INC-42")
	verdict, err := s.writeTo(dir, s.signer("frank"))
	if err != nil {
		s.T.Fatal(err)
	}
	return dir, verdict
}

// folder writes the evidence folder, and returns a copy of it in memory.
func (s *story) folder() fstest.MapFS {
	dir, _ := s.write()
	files := fstest.MapFS{}
	must(0, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name] = &fstest.MapFile{Data: must(os.ReadFile(filepath.Join(dir, name)))}
		}
		return err
	}))
	return files
}

// signAgain rewrites the checksums and the manifest to match the files, and signs them, as an attacker with the user's
// key could.
func (s *story) signAgain(files fstest.MapFS, person statement.Person, policy statement.PolicyRef) {
	list := sums{}
	for name, file := range files {
		if listedName().MatchString(name) {
			list[name] = statement.HashOf(file.Data)
		}
	}
	proof := must(s.signer(person)(func(head statement.Head) ([]byte, error) {
		head.Policy = policy
		return json.Marshal(manifest{Head: head, Format: causesFormat - 1, Sums: statement.HashOf(list.encode()), Bytes: 1 << 20})
	}))
	maps.Copy(files, fstest.MapFS{fileSums: {Data: list.encode()}, fileManifest: {Data: proof.Payload},
		fileSignature: {Data: armour(proof.Signatures[0])}})
}

// textOf returns the limits, statements and findings of a verdict, one on each line.
func textOf(v Verdict) string {
	lines := slices.Clone(v.Limits)
	for _, a := range v.Accesses {
		lines = append(lines, a.Holds...)
		for _, r := range a.Findings {
			lines = append(lines, string(r.Kind)+": "+r.Text)
		}
	}
	return strings.Join(lines, "\n")
}
