package main

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json/v2"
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

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// testCluster is a cluster of real broker processes, usually three, each with its own directory. The test has the
// private keys of all users.
type testCluster struct {
	t          testing.TB // the current test, or the subtest while steps runs one
	deployment *brokertest.Deployment
	chain      string // the path of the signed policy file
	names      []statement.BrokerName
	brokers    map[statement.BrokerName]*testBroker
	host       ed25519.PrivateKey // the identity key of the host web1
}

// testBroker is one broker of a testCluster.
type testBroker struct {
	dir, config, address string
	build                string         // the path of its pim-brokerd
	disk                 statement.Disk // the disk ID that it was added with; "" if it was bootstrapped

	mu     sync.Mutex
	cmd    *exec.Cmd // nil while the broker is stopped
	output *processOutput
}

// processOutput collects the output of a process. It is safe to read while the process is writing.
type processOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *processOutput) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *processOutput) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// reset discards the output so far.
func (s *processOutput) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Reset()
}

// newTestCluster bootstraps and starts three brokers, and enrols the host web1. It calls t.Parallel, because these
// tests spend most of their time waiting.
func newTestCluster(t testing.TB) *testCluster {
	t.Helper()
	return newTestClusterIn(t, t.TempDir(), os.Args[0])
}

// newTestClusterWithPolicy is like newTestCluster, but calls change to edit the first policy.
func newTestClusterWithPolicy(t testing.TB, change func(*policy.Document)) *testCluster {
	t.Helper()
	return newTestClusterWith(t, t.TempDir(), os.Args[0], change)
}

// newTestClusterIn is like newTestCluster, but runs the given build of pim-brokerd and puts the brokers' data in dir.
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
	return bootstrapWithKeys(t, names, dir, build, oldKeys, change)
}

func bootstrapWithKeys(t testing.TB, names []statement.BrokerName, dir, build string, types keyTypes, change func(*policy.Document)) *testCluster {
	t.Helper()
	if test, is := t.(*testing.T); is {
		test.Parallel()
	}
	r := &testCluster{t: t, names: names, brokers: map[statement.BrokerName]*testBroker{}}
	listed := map[statement.BrokerName]policy.Broker{}
	for _, name := range r.names {
		b := &testBroker{dir: filepath.Join(dir, string(name)), address: freeAddress(), build: build,
			output: &processOutput{}}
		keys, err := prepareKeys(config{Dir: b.dir}.withDefaults(), name, types)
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

// freeAddress returns an unused loopback address. It is derived from the process ID and a counter, so that parallel
// tests do not collide, and its port is not one that outgoing connections use.
func freeAddress() string {
	n := addresses.Add(1)
	ip := netip.AddrFrom4([4]byte{127, byte(os.Getpid() >> 8), byte(os.Getpid()), byte(n)})
	// Vary the port too, because one run starts more than 256 brokers.
	return netip.AddrPortFrom(ip, 7443+uint16(n>>8)).String()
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

// program returns a command that runs a broker's build of pim-brokerd with the given arguments.
func (r *testCluster) program(name statement.BrokerName, words ...string) *exec.Cmd {
	cmd := brokerd(context.Background(), words...)
	cmd.Path = r.brokers[name].build
	return cmd
}

// start starts a broker, without waiting until it answers.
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

// kill sends SIGKILL to a broker, and waits until it has exited.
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

// stop sends SIGTERM to a broker, and waits until it has exited. The test fails unless it exits with 0.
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

// as returns an API client that authenticates as the given user, and connects to any broker.
func (r *testCluster) as(person statement.Person) *api.Client { return r.at("", person) }

// at is like as, but connects to the named broker, or to any if name is "".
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

// leader waits until the cluster has a leader, and returns it. It asks each broker through the API that brokers use
// among themselves.
func (r *testCluster) leader() statement.BrokerName {
	r.t.Helper()
	own := r.peerClient("b1")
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

// oldKeys makes keys that every policy version accepts, and that brokers of earlier releases can run with.
var oldKeys = keyTypes{version: policy.OldestVersion}

// peerClient returns a client for the API between brokers, which authenticates as the named broker.
func (r *testCluster) peerClient(name statement.BrokerName) *api.Peers {
	r.t.Helper()
	id, err := readIdentity(filepath.Join(r.brokers[name].dir, identityFile))
	r.must(err)
	own, err := api.SelfSigned(rand.Reader, id.private)
	r.must(err)
	calls := api.NewPeers(&own)
	r.t.Cleanup(calls.Close)
	return calls
}

// waitTimeout is how long a test waits for something that must happen. It is long because the machine may be busy.
const waitTimeout = time.Minute

// waitFor polls until holds is true. It polls less and less often, because each poll is work for the brokers.
func (r *testCluster) waitFor(what string, holds func() bool) {
	r.t.Helper()
	wait.For(r.t, what, holds)
}

// untilAnswered retries ask while the brokers are unavailable, as during an election. After waitTimeout it returns the
// last result.
func untilAnswered[T any](ask func() (T, error)) (answer T, err error) {
	wait.Poll(waitTimeout, func() bool {
		answer, err = ask()
		return broker.KindOf(err) != broker.Unavailable
	})
	return answer, err
}

// submit submits a signed message, and retries while the brokers are unavailable. That is safe, because brokers log a
// message only once.
func (r *testCluster) submit(at *api.Client, p statement.Proof) (api.Answer, error) {
	return untilAnswered(func() (api.Answer, error) { return at.Submit(r.t.Context(), p) })
}

// shows fetches the grant that an answer names, and returns an error if the broker does not have it.
func (r *testCluster) shows(at *api.Client, filed api.Answer) error {
	_, err := untilAnswered(func() (struct{}, error) {
		_, err := at.Grant(r.t.Context(), string(*filed.Grant))
		return struct{}{}, err
	})
	return err
}

// step is one of several subtests that share a cluster. All brokers are running when it begins.
type step struct {
	sentence string
	do       func(*testing.T, *testCluster)
}

// steps runs subtests in order. A failed step does not stop the later ones.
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

// startAll starts the brokers that are stopped, and waits until every broker answers.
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

// newRequest returns a new signed request for web-deploy on web1, which needs no approval.
func (r *testCluster) newRequest(person statement.Person) statement.Proof {
	return r.deployment.SignRequest(person, "web-deploy", "web1", 600, r.deployment.Keys[person], nil)
}

// returnOf returns the signed message with which a user gives back the grant of a request.
func (r *testCluster) returnOf(person statement.Person, asked statement.Proof) statement.Proof {
	stem := broker.StemOf(asked.Hash())
	return r.deployment.Sign(statement.End{Head: r.deployment.Head(statement.KindEnd, person),
		Grant: string(stem.Grant()), How: statement.Return}, person)
}

// log returns all events of the audit log, which it reads as the auditor from the named broker, or from any if name is "".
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
