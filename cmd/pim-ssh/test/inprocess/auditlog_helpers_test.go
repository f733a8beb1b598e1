package inprocess

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// auditLog is a broker's audit log, which a test builds event by event. It may be honest or forged.
type auditLog struct {
	*deployment
	state  *fsm.State
	leaves [][]byte
}

// newAuditLog returns a log with the policy, the host enrolments, and a request by alice that bob has approved.
func (s *deployment) newAuditLog() *auditLog { return s.newAuditLogWithRules(event.Rules) }

// newAuditLogWithRules is like newAuditLog, for a deployment that started with this rules version.
func (s *deployment) newAuditLogWithRules(rules int) *auditLog {
	s.t.Helper()
	b := &auditLog{deployment: s, state: fsm.NewState()}
	first, err := fsm.CommandFor(s.chain.Proofs()[0], b.now())
	b.must(err)
	first = first.WithRulesOf(b.state)
	first.Rules = rules
	b.append(fsm.Decide(b.state, first))
	for _, p := range slices.Concat(s.chain.Proofs()[1:], s.enrolments) {
		b.file(p)
	}
	ask := s.plainRequest("alice")
	b.file(ask)
	b.file(s.decision("bob", statement.Approve, ask))
	return b
}

// plainRequest signs a request for db-admin on db1.
func (s *deployment) plainRequest(person statement.Person) statement.Proof {
	return s.request(person, func(*statement.Request) {})
}

// fork returns a new log with a copy of the first from events.
func (b *auditLog) fork(from int) *auditLog {
	b.t.Helper()
	other := &auditLog{deployment: b.deployment, state: fsm.NewState(), leaves: slices.Clone(b.leaves[:from])}
	for _, leaf := range other.leaves {
		event, err := event.Decode(leaf)
		b.must(err)
		fsm.Evolve(other.state, event)
	}
	return other
}

// file appends the events that a broker logs when it receives a signed message.
func (b *auditLog) file(p statement.Proof) {
	b.t.Helper()
	command, err := fsm.CommandFor(p, b.now())
	b.must(err)
	b.propose(command)
}

// propose appends the events that follow from a command.
func (b *auditLog) propose(command fsm.Command) {
	b.t.Helper()
	b.append(fsm.Decide(b.state, command.WithRulesOf(b.state)))
}

func (b *auditLog) append(decided fsm.Decided, err error) {
	b.t.Helper()
	if len(decided.Events) == 0 {
		b.t.Fatalf("the command produced no events: %v", err)
	}
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		b.must(err)
		b.leaves = append(b.leaves, leaf)
		fsm.Evolve(b.state, e)
	}
}

// publish writes the log to dir as a broker serves it, with a checkpoint signed by key.
func (b *auditLog) publish(dir string, key ssh.Signer) {
	b.t.Helper()
	b.must(os.RemoveAll(dir))
	head, files, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(os.DirFS(dir)), b.leaves)
	b.must(err)
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: b.chain.Deployment(), LogHead: head, State: b.state.Digest()},
		key)
	b.must(err)
	for _, f := range append(files, tiles.File{Path: logtree.PathCheckpoint, Data: text}) {
		b.must(cli.WriteFile(filepath.Join(dir, f.Path), f.Data, 0o600))
	}
}

// threeBrokers is a cluster of three fake brokers. Each serves the audit log in its own directory.
type threeBrokers struct {
	*deployment
	logs map[string]ssh.Signer
	dirs map[string]string
	down map[string]bool
	late map[string]*atomic.Int32 // how many more times each broker says that it has no checkpoint

	index map[string]http.HandlerFunc // each broker's handler for index queries; nil if it has no index

	deniedRoute string // the path below /v1/ that the brokers claim not to serve

	rules         int               // the rules version that the brokers report
	laterPolicies []statement.Proof // served after the deployment's own revisions
}

func startThreeBrokers(t *testing.T) *threeBrokers {
	three := &threeBrokers{logs: map[string]ssh.Signer{}, dirs: map[string]string{}, down: map[string]bool{},
		late: map[string]*atomic.Int32{}, index: map[string]http.HandlerFunc{}}
	brokers := map[statement.BrokerName]policy.Broker{}
	serve := map[string]func(){}
	for _, name := range []string{"b1", "b2", "b3"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		identity := clitest.NewKey(t)
		three.logs[name] = brokertest.Key(t)
		three.dirs[name] = filepath.Join(t.TempDir(), name)
		three.late[name] = new(atomic.Int32)
		brokers[statement.BrokerName(name)] = policy.Broker{Address: listener.Addr().String(),
			Identity: clitest.PublicKey(t, identity),
			CA:       clitest.PublicKey(t, clitest.NewKey(t)), Log: signtest.Public(three.logs[name])}
		serve[name] = func() {
			own, err := api.SelfSigned(rand.Reader, identity)
			three.must(err)
			server := &http.Server{Handler: three.routes(name),
				TLSConfig: api.ServerTLS(own, func() []statement.Key { return nil }), ErrorLog: quietLog()}
			go server.ServeTLS(listener, "", "")
			t.Cleanup(func() { server.Close() })
		}
	}
	three.deployment = newDeploymentWith(t, func(doc *policy.Document) { doc.Brokers = brokers })
	for _, start := range serve {
		start()
	}
	return three
}

func (three *threeBrokers) routes(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimPrefix(r.URL.Path, "/v1/")
		switch data, err := tiles.FromFS(os.DirFS(three.dirs[name]))(path); {
		case path == "policy":
			writeJSON(w, api.Policies{Policies: slices.Concat(three.chain.Proofs(), three.laterPolicies)}, 200)
		case three.down[name]:
			writeJSON(w, api.Problem{Kind: "unavailable"}, 503)
		case path == three.deniedRoute:
			denyRoute(w)
		case path == "host-states":
			writeJSON(w, api.HostStates{}, 200)
		case path == "cluster":
			writeJSON(w, api.Cluster{Rules: three.rules}, 200)
		case three.index[name] != nil && path == "events-for":
			three.index[name](w, r)
		case errors.Is(err, fs.ErrNotExist), path == logtree.PathCheckpoint && three.late[name].Add(-1) >= 0:
			writeJSON(w, api.Problem{Kind: "missing", Message: "no " + path}, 404)
		default:
			w.Write(data)
		}
	})
}
