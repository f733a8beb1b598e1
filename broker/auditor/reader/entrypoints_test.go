package reader

import (
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/evidence"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// aspect is the topic of a fact, such as a grant's terms or how it ended.
type aspect string

const (
	terms    aspect = "terms" // who had which role, where, when and why, and who approved
	accounts aspect = "accounts"
	ending   aspect = "ending"
	endTime  aspect = "time of the end"
	review   aspect = "review"
	activity aspect = "activity" // on one host, or in total
	other    aspect = "other"    // an event that belongs to no grant or session
)

// fact is one claim that an answer makes, in a form that can be compared.
type fact struct {
	id     string // of the grant or session
	aspect aspect
	host   statement.HostName
	text   string
}

// reading is the answer of one entry point, as a count of its facts and its verdicts.
type reading struct {
	facts    map[fact]int
	verdict  verdict.Verdict
	verified map[string]bool // for each grant or session ID, whether its own verdict is verified
}

func (r *reading) addFact(id string, a aspect, host statement.HostName, what ...any) {
	r.facts[fact{id, a, host, fmt.Sprintln(what...)}]++
}

// addVerdict records whether a grant or session is verified. Two rows can have one ID, and then both must be verified.
func (r *reading) addVerdict(id string, v verdict.Verdict) {
	before, isKnown := r.verified[id]
	r.verified[id] = v.State == verdict.Verified && (before || !isKnown)
}

// entryPoint reads the audit log the way one command does. An error counts as an answer that is not verified.
type entryPoint struct {
	name string
	read func(a *auditor, s Selection, r *reading) error
}

var (
	grantsEntry     = entryPoint{"grants", (*auditor).readGrants}
	reportEntry     = entryPoint{"report", (*auditor).readReport}
	showEntry       = entryPoint{"show", (*auditor).readHistory}
	recordingsEntry = entryPoint{"recordings", (*auditor).readRecordings}
	evidenceEntry   = entryPoint{"evidence", (*auditor).readEvidence}
	endEntry        = entryPoint{"revoke", (*auditor).readEnd}
	verifyEntry     = entryPoint{"verify", (*auditor).readVerified}
)

// auditor reads what three brokers serve. Their logs are in memory, and their recordings are on loopback.
type auditor struct {
	*scenario
	t        *testing.T
	client   *client.Client
	brokers  []*storeServer
	logs     []Log
	saved    []verifylog.Seen
	statuses map[statement.HostName]api.HostStateView
	newest   *lie // the last argument of serveFrom
}

func newAuditor(t *testing.T, s *scenario) *auditor {
	a := &auditor{scenario: s, t: t, logs: make([]Log, len(brokerNames))}
	for range brokerNames {
		a.brokers = append(a.brokers, startStoreServer(t, s))
	}
	a.statuses = map[statement.HostName]api.HostStateView{}
	for _, host := range s.hosts {
		view := api.HostStateView{Host: host}
		if host != s.oldHost {
			view.State.Tally = new(must(hoststate.ReportCount{At: s.Now + hour - 30, Last: s.sequence[host]}.Sign(s.hostKeys[host])))
		}
		a.statuses[host] = view
	}
	file := must(client.FormatChainFile(s.Chain.Proofs()))
	a.client = must(client.Join(client.Config{Dir: t.TempDir(), Person: "frank", Signer: s.Keys["frank"], Broker: a.brokers[0].address,
		Now: (s.Now + hour).Std}, file))
	t.Cleanup(a.client.Close)
	return a
}

// serveFrom makes the brokers with the given indexes serve the log, index and chunks of l.
func (a *auditor) serveFrom(l *lie, brokers ...int) {
	record := newMemoryLog(a.t, a.Deployment, &brokertest.Log{Policy: a.Policy, Events: l.events})
	record.page = 100
	a.newest = l
	for _, n := range brokers {
		served := a.publish(brokerNames[n], record, l.state)
		index := served.index
		served.index = func(lookup summary.Lookup, from uint64) ([]uint64, error) {
			page, err := index(lookup, from)
			return slices.DeleteFunc(page, func(i uint64) bool { return l.unindexed[i] }), err
		}
		served.api = a.brokers[n].client
		a.logs[n] = served
		a.brokers[n].stored.Store(&l.chunks)
	}
}

func (a *auditor) read(entry entryPoint, s Selection) (reading, error) {
	r := reading{facts: map[fact]int{}, verified: map[string]bool{}}
	if err := entry.read(a, s, &r); err != nil {
		return reading{}, err
	}
	return r, nil
}

func (a *auditor) openLogs() *Logs { return a.logsOf(a.t, slices.Clone(a.logs), a.saved...) }

// open opens a selection on the brokers' logs. It sets the client only afterwards, because a reader that has a client
// waits for brokers that are behind.
func (a *auditor) open(s *Selection) error {
	logs := a.openLogs()
	err := s.Open(a.t.Context(), logs)
	logs.client = a.client
	s.statuses.of = a.statuses
	return err
}

func (a *auditor) answer(s Selection) (Answer, error) {
	if err := a.open(&s); err != nil {
		return Answer{}, err
	}
	return s.Answer(a.t.Context(), nil)
}

func (a *auditor) readGrants(s Selection, r *reading) error {
	answer, err := a.answer(s)
	r.verdict = answer.Verdict
	for _, g := range answer.Grants {
		r.addVerdict(g.ID, g.Verdict)
		r.addFact(g.ID, terms, "", g.Kind, g.People(), g.Role, g.Scope(), g.From, g.Until, g.Reason, g.Ticket, g.Approvers, g.Extends, g.SudoAs)
		r.addFact(g.ID, accounts, "", g.Accounts)
		r.addFact(g.ID, ending, "", g.State, g.EndedBy, g.EndedWhy)
		r.addFact(g.ID, endTime, "", int64(g.EndedAt))
		r.addFact(g.ID, activity, "", g.Logins, g.SudoRuns, g.Refusals, g.Recordings, g.Incomplete, g.Residue)
		if g.ReviewedBy != "" {
			r.addFact(g.ID, review, "", g.ReviewedBy, g.Review)
		}
		for _, c := range g.Commands {
			r.addFact(g.ID, activity, c.Host, c)
		}
	}
	return err
}

// addEvent adds an event to r as a fact, with the fields that the commands show when they list events.
func (a *auditor) addEvent(r *reading, e event.Event) {
	id := accessOf(e)
	row := summary.Of(e)
	what := []any{row.Kind, row.Actor, row.Detail, row.Role, row.Scope(), row.Why}
	if proof, isSigned := event.ProofOf(e); isSigned {
		what = append(what, statement.HashOf(must(json.Marshal(proof))))
	}
	if a.access(id) == nil {
		r.addFact("", other, summary.SubjectOf(e).Host, what...)
		return
	}
	switch e := e.(type) {
	case *event.RequestFiled, *event.DecisionFiled:
		r.addFact(id, terms, "", what...)
	case *event.GrantOpened:
		r.addFact(id, terms, "", append(what, e.Grant.From, e.Grant.Until, e.Grant.Alarm)...)
	case *event.GrantReturned, *event.GrantRevoked:
		r.addFact(id, ending, "", what...)
	case *event.GrantReviewed, *event.EntryReviewed:
		r.addFact(id, review, "", what...)
	case *event.HostReported:
		r.addFact(id, activity, e.Host, what...)
	default:
		r.addFact("", other, "", append(what, id)...)
	}
}

// readReport reads the log as `audit report` does: it counts the rows of a period, and adds the verdict on its grants.
func (a *auditor) readReport(s Selection, r *reading) error {
	if err := a.open(&s); err != nil {
		return err
	}
	counted, err := s.EachVerified(a.t.Context(), func(e event.Event, _ summary.Event) error { a.addEvent(r, e); return nil })
	if err != nil {
		return err
	}
	answer, err := s.Answer(a.t.Context(), nil)
	r.verdict = Join(counted, answer.Verdict)
	return err
}

func (a *auditor) readHistory(s Selection, r *reading) error {
	logs := a.openLogs()
	h, err := logs.History(a.t.Context(), s.ID)
	if err != nil {
		return err
	}
	for _, row := range h.Rows {
		a.addEvent(r, row.Logged.Event)
	}
	r.verdict, err = logs.VerdictOn(a.t.Context(), h)
	return err
}

// readEnd reads the end of a grant as `revoke` and `show` do. They ask one broker, which here claims that every host
// has confirmed the end.
func (a *auditor) readEnd(s Selection, r *reading) error {
	shown := shownGrant{end: api.EarlyEnd{State: api.EndConfirmed}}
	dossier := broker.Dossier{}
	for _, e := range a.newest.events {
		proof, _ := event.ProofOf(e)
		switch {
		case is[*event.HostEnrolled](e):
			shown.enrolments = append(shown.enrolments, proof)
		case is[*event.HostReported](e):
			shown.reports = append(shown.reports, proof)
		case is[*event.RequestFiled](e) && accessOf(e) == s.ID:
			dossier.Request = proof
		case is[*event.DecisionFiled](e) && accessOf(e) == s.ID:
			dossier.Decisions = append(dossier.Decisions, proof)
		}
	}
	c := must(client.Join(client.Config{Dir: a.t.TempDir()}, must(client.FormatChainFile(a.Chain.Proofs()))))
	defer c.Close()
	request, err := c.VerifyDossier(dossier)
	if err != nil {
		return err
	}
	reports := shown.reportsFor(c).Of(request)
	for _, report := range reports.ReadActivity(a.t.Context()).Reports { // some may be missing, but none forged
		if report.Grant != s.ID || !reflect.DeepEqual(a.signed[report.Nonce], report) {
			a.t.Errorf("no host signed %+v", report)
		}
	}
	end, err := reports.ReadEnd(a.t.Context(), broker.Never)
	if end != nil {
		r.verdict = end.Verdict
		r.addFact(s.ID, terms, "", end.Person, end.Role, end.Until, end.State, end.EndedOn)
	}
	return err
}

// readVerified verifies every broker's log, and then lists the events.
func (a *auditor) readVerified(_ Selection, r *reading) error {
	r.verdict = verdict.Of()
	if err := a.openLogs().Verify(a.t.Context(), false, func(one Result) error {
		r.verdict = r.verdict.And(one.Verdict)
		return nil
	}); err != nil {
		return err
	}
	_, err := a.openLogs().Replay(a.t.Context(), func(e Event) { a.addEvent(r, e.Event) })
	return err
}

// readRecordings reads recordings as `audit play` does. A search of recordings uses the same output.
func (a *auditor) readRecordings(s Selection, r *reading) error {
	if err := a.open(&s); err != nil {
		return err
	}
	recordings, err := s.Recordings(a.t.Context())
	if err != nil {
		return err
	}
	accesses, err := recordings.Accesses()
	if err != nil {
		return err
	}
	r.verdict = verdict.Of()
	_, rest, err := recordings.Each(a.t.Context(), accesses, func(one *accesscheck.Access) error {
		a.play(r, one, func(rec *accesscheck.Recording) []accesscheck.Store { return recordings.Stores(a.t.Context(), rec) })
		r.verdict = r.verdict.And(one.Verdict())
		r.addVerdict(one.ID, one.Verdict())
		return nil
	})
	r.verdict = r.verdict.And(rest)
	return err
}

func (a *auditor) play(r *reading, one *accesscheck.Access, stores func(*accesscheck.Recording) []accesscheck.Store) {
	for _, rec := range one.Recordings {
		var output []byte
		must(one.Read(rec, stores(rec), []age.Identity{a.identity}, func(step accesscheck.Step) error {
			for _, e := range step.Events {
				output = append(output, e.Data...)
			}
			return nil
		}))
		r.addFact(one.ID, activity, rec.Host, one.Who, rec.Session, rec.Account, rec.Command, string(output))
	}
}

// readEvidence writes an evidence folder, and then opens it as its recipient would.
func (a *auditor) readEvidence(s Selection, r *reading) error {
	if err := a.open(&s); err != nil {
		return err
	}
	dir := filepath.Join(a.t.TempDir(), "evidence")
	written, err := s.WriteEvidence(a.t.Context(), dir, s.NoIndex)
	if err != nil {
		return err
	}
	folder, err := evidence.Open(os.DirFS(dir), a.Chain.Deployment())
	if err != nil {
		return err
	}
	opened := folder.Verdict()
	r.verdict = opened.Verdict
	if written.Verdict.State != opened.Verdict.State {
		a.t.Errorf("the folder is %+v when it is written, and %+v when it is opened", written.Verdict, opened.Verdict)
	}
	for i, one := range opened.Accesses {
		r.addVerdict(one.ID, one.Verdict)
		a.play(r, folder.Accesses[i].Access, folder.Accesses[i].Stores)
		for _, sentence := range one.Holds {
			addSentence(r, one.ID, sentence)
		}
	}
	return nil
}

func addSentence(r *reading, id, sentence string) {
	has := func(words string) bool { return strings.Contains(sentence, words) }
	switch subject, _, _ := strings.Cut(sentence, " "); {
	case has("unverified"):
	case has(" signed a report "), has(" signed an encrypted recording "):
		r.addFact(id, activity, statement.HostName(subject), sentence)
	case has(" signed a review "):
		r.addFact(id, review, "", sentence)
	case has(" signed its revocation "), has(" returned it "):
		r.addFact(id, ending, "", sentence)
	case has("The role allowed"), has("of the policy proves"):
		r.addFact(id, accounts, "", sentence)
	default:
		r.addFact(id, terms, "", sentence)
	}
}

// storeServer serves the broker routes that the reader needs besides the audit log. Its list of hosts is empty, as a
// compromised broker's could be.
type storeServer struct {
	address string
	client  *api.Client
	stored  atomic.Pointer[chunkStore]
}

func startStoreServer(t *testing.T, s *scenario) *storeServer {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	b := &storeServer{address: listener.Addr().String()}
	routes := http.NewServeMux()
	for path, answer := range map[string]func(*http.Request) any{
		"policy":                func(*http.Request) any { return api.Policies{Policies: s.Chain.Proofs()[1:]} },
		"hosts":                 func(*http.Request) any { return api.Hosts{} },
		"recordings":            b.recordings,
		"pieces/{recording...}": b.chunks,
	} {
		routes.HandleFunc("GET /v1/"+path, func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(must(json.Marshal(answer(r)))) })
	}
	server := &http.Server{Handler: routes, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: api.ServerTLS(must(api.SelfSigned(rand.Reader, s.BrokerKey)), func() []statement.Key { return nil })}
	go func() { _ = server.ServeTLS(listener, "", "") }()
	b.client = must(api.NewClient(api.Config{Policy: s.Chain.Current(), Address: b.address}))
	t.Cleanup(func() { b.client.Close(); _ = server.Close() })
	return b
}

func (b *storeServer) recordings(r *http.Request) any {
	query := r.URL.Query()
	grant := broker.GrantID(query.Get("grant"))
	host := statement.HostName(query.Get("host"))
	from := statement.Time(must(strconv.Atoi(query.Get("from"))))
	to := statement.Time(must(strconv.Atoi(query.Get("to"))))
	all := slices.SortedFunc(maps.Keys(*b.stored.Load()), api.Recording.Compare)
	return api.Recordings{Recordings: slices.DeleteFunc(all, func(one api.Recording) bool {
		return (grant != "" && one.Grant != grant) || (host != "" && one.Host != host) || one.Began < from || (to != 0 && one.Began >= to)
	})}
}

func (b *storeServer) chunks(r *http.Request) any {
	var page api.ChunkPage
	for i, piece := range (*b.stored.Load())[must(api.ParseRecording(r.PathValue("recording")))] {
		page.Pieces = append(page.Pieces, api.StoredChunk{Key: api.ChunkKey{Number: uint64(i + 1), Sum: piece.Proof.Hash()}, Received: 1, Piece: piece})
	}
	return page
}
