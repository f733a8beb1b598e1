package reader

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// signedHistory is a deployment of three brokers and its audit log, in which the messages of users and hosts have real
// signatures.
type signedHistory struct {
	*brokertest.Deployment
	*brokertest.Log
	random   *rand.Rand
	logKeys  map[string]ssh.Signer
	hosts    []statement.HostName
	hostKeys map[statement.HostName]ssh.Signer
	sequence map[statement.HostName]uint64
	began    statement.Time
}

var brokerNames = []string{"b1", "b2", "b3"}

// newEmptyHistory returns a history whose log has only the first policy, which edit may change.
func newEmptyHistory(t *testing.T, seed uint64, edit func(*policy.Document)) *signedHistory {
	h := &signedHistory{random: rand.New(rand.NewPCG(seed, 38)), logKeys: map[string]ssh.Signer{},
		hostKeys: map[statement.HostName]ssh.Signer{}, sequence: map[statement.HostName]uint64{}}
	h.Deployment = brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.ByLabel = true
		doc.Roles["db-admin"] = role
		for _, name := range brokerNames[1:] {
			h.logKeys[name] = brokertest.Key(t)
			doc.Brokers[statement.BrokerName(name)] = policy.Broker{Address: name + ":7443", Identity: publicOf(brokertest.Key(t)),
				CA: publicOf(brokertest.Key(t)), Log: publicOf(h.logKeys[name])}
		}
		edit(doc)
	})
	h.Log = h.NewLog(brokertest.Now())
	h.logKeys["b1"] = h.LogKey
	return h
}

func publicOf(key ssh.Signer) statement.Key { return must(statement.KeyOf(key.PublicKey())) }

func newSignedHistory(t *testing.T, seed uint64, hosts int) *signedHistory {
	h := newEmptyHistory(t, seed, func(*policy.Document) {})
	for n := range hosts {
		name := statement.HostName(fmt.Sprint("db", n+1))
		h.hosts = append(h.hosts, name)
		h.hostKeys[name] = brokertest.Key(t)
		h.Add(&event.HostEnrolled{Host: name, Proof: h.Enrolment(name, "db", h.hostKeys[name])})
	}
	h.Now += hour
	h.began = h.Now
	return h
}

// moveToNow dates a message at h.Now, and makes it valid for an hour.
func (h *signedHistory) moveToNow(head *statement.Head) {
	head.Created = h.Now
	head.NotAfter = h.Now + hour
}

// open logs the request, approval and opening of a one-hour grant. Without hosts, the grant is for the label tier=db.
func (h *signedHistory) open(person statement.Person, hosts ...statement.HostName) broker.Grant {
	return h.openAfter(broker.Grant{}, person, hosts...)
}

// openAfter is like open, but the new grant extends the given one, unless that is the zero Grant.
func (h *signedHistory) openAfter(extended broker.Grant, person statement.Person, hosts ...statement.HostName) broker.Grant {
	request := h.Deployment.SignRequest(person, "db-admin", "", hour, brokertest.Key(h.T), func(r *statement.Request) {
		h.moveToNow(&r.Head)
		if len(hosts) == 0 {
			r.Labels = map[string]string{"tier": "db"}
		}
		r.Hosts = hosts
		r.Expires = h.Now + hour
		r.Extends = string(extended.ID)
		r.At = extended.Until
	})
	approval := h.Approve("bob", request, func(d *statement.Decision) { h.moveToNow(&d.Head) })
	g := must(broker.Prove(h.Chain, broker.Dossier{Request: request, Decisions: []statement.Proof{approval}}))
	h.Add(&event.RequestFiled{Request: g.Stem.Request(), Person: person, Role: g.Role, Proof: request},
		&event.DecisionFiled{Request: g.Stem.Request(), Person: "bob", Verdict: statement.Approve, Proof: approval},
		&event.GrantOpened{By: approval.Hash(), Grant: g})
	return g
}

// report logs a host's next report. It first skips lost sequence numbers, as if those reports had never arrived.
func (h *signedHistory) report(host statement.HostName, lost uint64, r statement.Report) {
	h.Add(&event.HostReported{Host: host, Missed: lost, Proof: h.signReport(host, lost, r)})
}

// signReport advances the clock by a second, and signs a host's next report.
func (h *signedHistory) signReport(host statement.HostName, lost uint64, r statement.Report) statement.Proof {
	h.Now++
	h.sequence[host] += lost + 1
	r.Head = h.Head(statement.KindReport, "")
	r.Sequence = h.sequence[host]
	r.At = h.Now
	h.moveToNow(&r.Head)
	r.Host = host
	return must(statement.Sign(r, h.hostKeys[host]))
}

func (h *signedHistory) work(host statement.HostName, g broker.Grant) {
	r := statement.Report{Grant: string(g.ID), Session: fmt.Sprint("s-", h.sequence[host]), Service: "sshd", Account: "postgres"}
	for _, r.What = range []statement.ReportWhat{statement.SessionOpened, statement.SessionClosed} {
		h.report(host, 0, r)
	}
	h.report(host, 0, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Service: "sudo", Account: "root",
		Command: fmt.Sprint("/bin/task ", h.random.Uint32())})
}

func (h *signedHistory) hostsOf(g broker.Grant) []statement.HostName {
	if len(g.Hosts) == 0 {
		return h.hosts
	}
	return g.Hosts
}

// end lets a grant expire. Its hosts report that, except for the silent ones.
func (h *signedHistory) end(g broker.Grant, silent ...statement.HostName) {
	h.Now = max(h.Now, g.Until)
	h.Add(&event.GrantLapsed{Grant: g.ID})
	for _, host := range h.hostsOf(g) {
		if !slices.Contains(silent, host) {
			h.report(host, 0, statement.Report{What: statement.GrantEnded, Grant: string(g.ID), Service: "pim-hostd"})
		}
	}
}

// passDays advances the clock by whole days. Every host that is not in silent sends its daily report of standing privileges.
func (h *signedHistory) passDays(days int, silent ...statement.HostName) {
	for range days {
		h.Now = h.Now.Add(statement.Day)
		for _, host := range h.hosts {
			if !slices.Contains(silent, host) {
				h.report(host, 0, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
			}
		}
	}
}

// serve returns a broker's log of these events, with its index.
func (h *signedHistory) serve(t *testing.T, name string, events []event.Event) Log {
	r := newMemoryLog(t, h.Deployment, &brokertest.Log{Policy: h.Policy, Events: events})
	return h.publish(name, r, statement.Hash{})
}

// publish returns r as a broker serves it, with a checkpoint that the broker signs and that has the given state digest.
func (h *signedHistory) publish(name string, r *memoryLog, state statement.Hash) Log {
	text := must(logtree.Sign(logtree.Checkpoint{Deployment: h.Chain.Deployment(), LogHead: r.head, State: state}, h.logKeys[name]))
	return Log{Name: name, Signed: must(verifylog.OpenCheckpoint(h.Chain, text)), Source: func(path string) ([]byte, error) { return r.files[path], nil },
		index: func(l summary.Lookup, from uint64) ([]uint64, error) {
			return r.history.EventsFor(l, from, r.page), nil
		}}
}

func (h *signedHistory) serveAll(t *testing.T, events []event.Event) (all []Log) {
	for _, name := range brokerNames {
		all = append(all, h.serve(t, name, events))
	}
	return all
}

// logsOf wraps the brokers' logs in a Logs whose clock is an hour ahead of h.Now.
func (h *signedHistory) logsOf(t *testing.T, logs []Log, saved ...verifylog.Seen) *Logs {
	return &Logs{All: logs, saved: saved, config: Config{Chain: func() policy.Chain { return h.Chain }, Checkpoints: t.TempDir(),
		Now: (h.Now + hour).Std, Warn: func(string, ...any) {}, Progress: func(string, uint64) Progress { return new(countedSteps) }}}
}

func (h *signedHistory) selection(t *testing.T, s Selection, logs []Log) *Selection {
	if err := s.Open(t.Context(), h.logsOf(t, logs)); err != nil {
		t.Fatal(err)
	}
	return &s
}

// answer returns the result of `audit grants` for the given brokers' logs.
func (h *signedHistory) answer(t *testing.T, s Selection, logs []Log, saved ...verifylog.Seen) (Answer, error) {
	if err := s.Open(t.Context(), h.logsOf(t, logs, saved...)); err != nil {
		return Answer{}, err
	}
	return s.Answer(t.Context(), nil)
}
