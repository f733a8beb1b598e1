package main

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// testCluster is three brokers, each a real process on a disk of its own, in a deployment whose every person's key is
// at hand.
type testCluster struct {
	t          testing.TB // of the step that runs
	deployment *brokertest.Deployment
	chain      string // the chain file
	names      []statement.BrokerName
	brokers    map[statement.BrokerName]*testBroker
	host       ed25519.PrivateKey // web1's identity
}

// testBroker is one broker of a trio.
type testBroker struct {
	dir, config, address string
	build                string         // the program it runs
	disk                 statement.Disk // that it was added with; a founder has none

	mu     sync.Mutex
	cmd    *exec.Cmd // nil while it does not run
	output *processOutput
}

// processOutput is what a process said so far. It may be read while more is said.
type processOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *processOutput) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// String is all of it.
func (s *processOutput) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// reset begins anew.
func (s *processOutput) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Reset()
}

// newTestCluster has init and bootstrap done on each, as people do it, and starts them; web1 is enrolled. Tests that
// have one run beside each other: they mostly wait.
func newTestCluster(t testing.TB) *testCluster {
	t.Helper()
	return newTestClusterIn(t, t.TempDir(), os.Args[0])
}

// newTestClusterWithPolicy is newTestCluster under a policy that a test changes.
func newTestClusterWithPolicy(t testing.TB, change func(*policy.Document)) *testCluster {
	t.Helper()
	return newTestClusterWith(t, t.TempDir(), os.Args[0], change)
}

// newTestClusterIn is newTestCluster of a build of pim-brokerd, with every broker's disk in one directory.
func newTestClusterIn(t testing.TB, dir, build string) *testCluster {
	t.Helper()
	return newTestClusterWith(t, dir, build, func(*policy.Document) {})
}

func newTestClusterWith(t testing.TB, dir, build string, change func(*policy.Document)) *testCluster {
	t.Helper()
	return newTestClusterOf(t, []statement.BrokerName{"b1", "b2", "b3"}, dir, build, change)
}

func newTestClusterOf(t testing.TB, names []statement.BrokerName, dir, build string, change func(*policy.Document)) *testCluster {
	t.Helper()
	r := bootstrapTestCluster(t, names, dir, build, change)
	for _, name := range r.names {
		r.start(name)
	}
	r.enrolWeb1()
	return r
}

// bootstrapTestCluster returns brokers that are ready for their first start.
func bootstrapTestCluster(t testing.TB, names []statement.BrokerName, dir, build string, change func(*policy.Document)) *testCluster {
	t.Helper()
	if test, is := t.(*testing.T); is {
		test.Parallel()
	}
	r := &testCluster{t: t, names: names, brokers: map[statement.BrokerName]*testBroker{}}
	listed := map[statement.BrokerName]policy.Broker{}
	for _, name := range r.names {
		b := &testBroker{dir: filepath.Join(dir, string(name)), address: freeAddress(), build: build,
			output: &processOutput{}}
		keys, err := makeKeys(b.dir, name, statement.Ed25519)
		r.must(err)
		keys.Address = b.address
		listed[name] = keys
		b.config = write(t, dir, string(name)+".yaml", fmt.Sprintf("dir: %s\nlisten: %s\n", b.dir, b.address))
		r.brokers[name] = b
	}
	r.deployment = brokertest.New(t, func(doc *policy.Document) {
		doc.Brokers = listed
		change(doc)
	})
	r.chain = r.chainFile(dir, r.deployment.Chain)
	for _, name := range r.names {
		if out, err := r.program(name, "bootstrap", r.chain, "--dir",
			r.brokers[name].dir).CombinedOutput(); err != nil {
			t.Fatalf("bootstrap: %v\n%s", err, out)
		}
	}
	t.Cleanup(func() {
		for name, b := range r.brokers {
			r.kill(name)
			if t.Failed() {
				t.Logf("%s:\n%s", name, b.output)
			}
		}
	})
	return r
}

func (r *testCluster) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

var addresses atomic.Uint32

// freeAddress is one of this machine's own that nobody else listens on, and that no connection takes meanwhile.
func freeAddress() string {
	n := addresses.Add(1)
	ip := netip.AddrFrom4([4]byte{127, byte(os.Getpid() >> 8), byte(os.Getpid()), byte(n)})
	return netip.AddrPortFrom(ip, 7443+uint16(n>>8)).String() // one run starts more than 256 brokers
}

func (r *testCluster) chainFile(dir string, chain policy.Chain) string {
	r.t.Helper()
	var text strings.Builder
	for _, proof := range chain.Proofs() {
		line, err := json.Marshal(proof)
		r.must(err)
		text.Write(append(line, '\n'))
	}
	return write(r.t, dir, "chain", text.String())
}

// brokerd is a broker's own build with these words.
func (r *testCluster) program(name statement.BrokerName, words ...string) *exec.Cmd {
	cmd := brokerd(context.Background(), words...)
	cmd.Path = r.brokers[name].build
	return cmd
}

// start starts a broker; it does not wait for the others.
func (r *testCluster) start(name statement.BrokerName) {
	r.t.Helper()
	b := r.brokers[name]
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cmd = r.program(name, "run", "--config", b.config)
	b.cmd.Stderr = b.output
	b.cmd.Env = append(b.cmd.Env, "CREDENTIALS_DIRECTORY="+filepath.Dir(b.config))
	r.must(b.cmd.Start())
}

// kill is kill -9, and waits until nothing is left of it.
func (r *testCluster) kill(name statement.BrokerName) {
	b := r.brokers[name]
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cmd != nil {
		b.cmd.Process.Kill()
		b.cmd.Wait()
		b.cmd = nil
	}
}

// stop tells a broker to stop and waits for it.
func (r *testCluster) stop(name statement.BrokerName) {
	r.t.Helper()
	b := r.brokers[name]
	r.signal(name, syscall.SIGTERM)
	if err := b.cmd.Wait(); err != nil {
		r.t.Fatalf("%s ended with %v:\n%s", name, err, b.output)
	}
	b.cmd = nil
}

func (r *testCluster) signal(name statement.BrokerName, what os.Signal) {
	r.t.Helper()
	r.must(r.brokers[name].cmd.Process.Signal(what))
}

// as calls the cluster as a person, at whichever broker answers.
func (r *testCluster) as(person statement.Person) *api.Client { return r.at("", person) }

// at calls one broker, or with "" any.
func (r *testCluster) at(name statement.BrokerName, person statement.Person) *api.Client {
	r.t.Helper()
	config := api.Config{Policy: r.deployment.Chain.Current(),
		Reader: &api.Reader{Person: person, Deployment: r.deployment.Chain.Deployment(),
			Policy: r.deployment.Chain.Ref, Signer: r.deployment.Keys[person], Now: brokertest.Now,
			Random: rand.Reader}}
	if name != "" {
		config.Address = r.brokers[name].address
	}
	client, err := api.NewClient(config)
	r.must(err)
	r.t.Cleanup(client.Close)
	return client
}

// leader asks every broker, as another broker would, until one says that it leads.
func (r *testCluster) leader() statement.BrokerName {
	r.t.Helper()
	own := r.ownTLS("b1")
	var leader statement.BrokerName
	r.waitFor("a leader", func() bool {
		for _, name := range r.names {
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
			_, err := own.Index(ctx, r.deployment.Chain.Current().Brokers[name])
			cancel()
			if err == nil {
				leader = name
				return true
			}
		}
		return false
	})
	return leader
}

func (r *testCluster) follower() statement.BrokerName {
	r.t.Helper()
	leader := r.leader()
	for _, name := range r.names {
		if name != leader {
			return name
		}
	}
	return ""
}

// ownTLS calls with the identity of one of the brokers.
func (r *testCluster) ownTLS(name statement.BrokerName) *api.Peers {
	r.t.Helper()
	private, _, err := readIdentity(filepath.Join(r.brokers[name].dir, identityFile))
	r.must(err)
	own, err := api.SelfSigned(rand.Reader, private)
	r.must(err)
	calls := api.NewPeers(&own)
	r.t.Cleanup(calls.Close)
	return calls
}

// waitTimeout is how long a test waits for what has to come. It promises nothing: a machine may be busy.
const waitTimeout = time.Minute

// waitFor asks again and again until holds is true, ever more seldom: what it asks is work for the brokers too.
func (r *testCluster) waitFor(what string, holds func() bool) {
	r.t.Helper()
	wait.For(r.t, what, holds)
}

// untilAnswered asks again while no broker answers, as it is between two leaders; in the end it returns what it was
// told last.
func untilAnswered[T any](ask func() (T, error)) (answer T, err error) {
	wait.Poll(waitTimeout, func() bool {
		answer, err = ask()
		return broker.KindOf(err) != broker.Unavailable
	})
	return answer, err
}

// submit files a statement, with patience: the same statement is filed once, however often it is sent.
func (r *testCluster) submit(at *api.Client, p statement.Proof) (api.Answer, error) {
	return untilAnswered(func() (api.Answer, error) { return at.Submit(r.t.Context(), p) })
}

// shows asks for the grant that a statement became.
func (r *testCluster) shows(at *api.Client, filed api.Answer) error {
	_, err := untilAnswered(func() (struct{}, error) {
		_, err := at.Grant(r.t.Context(), string(*filed.Grant))
		return struct{}{}, err
	})
	return err
}

// step is one part of a test of the same three brokers, all of which answer when it begins.
type step struct {
	sentence string
	do       func(*testing.T, *testCluster)
}

// steps goes through them in order. One that fails does not keep the next from beginning.
func (r *testCluster) steps(all ...step) {
	r.t.Helper()
	whole := r.t.(*testing.T)
	defer func() { r.t = whole }()
	for _, s := range all {
		whole.Run(s.sentence, func(t *testing.T) {
			r.t = t
			r.startAll()
			s.do(t, r)
		})
	}
}

// startAll starts who does not run, and waits until every broker answers.
func (r *testCluster) startAll() {
	r.t.Helper()
	for _, name := range r.names {
		if r.brokers[name].cmd == nil {
			r.start(name)
		}
	}
	for _, name := range r.names {
		r.must(r.waitUntilAnswers(name))
	}
}

func (r *testCluster) enrolWeb1() {
	r.t.Helper()
	private, identity := brokertest.PrivateKey(r.t)
	r.host = private
	proof := r.deployment.Enrolment("web1", "web", identity)
	r.waitFor("the first write", func() bool {
		_, err := r.as("dave").Submit(r.t.Context(), proof)
		return err == nil
	})
}

// ask is a new request that becomes a grant at once.
func (r *testCluster) ask(person statement.Person) statement.Proof {
	return r.deployment.Ask(person, "web-deploy", "web1", 600, r.deployment.Keys[person], nil)
}

// returnOf returns the grant that a request of ask's becomes.
func (r *testCluster) returnOf(person statement.Person, asked statement.Proof) statement.Proof {
	stem := broker.StemOf(asked.Hash())
	return r.deployment.Sign(statement.End{Head: r.deployment.Head(statement.KindEnd, person),
		Grant: string(stem.Grant()), How: statement.Return}, person)
}

// log reads every event as the auditor, from one broker or any, up to the first beat.
func (r *testCluster) log(name statement.BrokerName) []event.Event {
	r.t.Helper()
	client := r.at(name, "frank")
	events, err := untilAnswered(func() ([]event.Event, error) { return r.read(client) })
	r.must(err)
	return events
}

func (r *testCluster) read(client *api.Client) ([]event.Event, error) {
	stream, err := client.Watch(r.t.Context(), nil)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var events []event.Event
	for {
		frame, err := stream.Next()
		if err != nil || frame.Beat != 0 {
			return events, err
		}
		event, err := event.Decode(frame.Event)
		if err != nil {
			return nil, err
		}
		events = append(events, event)
	}
}
