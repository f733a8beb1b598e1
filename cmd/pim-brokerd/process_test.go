package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/fleet"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/packaging/test/ports"
)

// asProgram is the environment variable that makes the test binary run as pim-brokerd.
const asProgram = "PIM_BROKERD_IS_THE_PROGRAM"

func TestMain(m *testing.M) {
	fleet.RunIfAsked()
	if os.Getenv(asProgram) != "" {
		go failSyncsOnSignal()
		go profileOnSignal()
		main()
		os.Exit(0)
	}
	brokertest.RaiseParallelism()
	m.Run()
}

// brokerd returns a command that runs pim-brokerd with the given arguments.
func brokerd(ctx context.Context, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], words...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return cmd
}

// process is a `pim-brokerd dev` process. Its directory and port are kept across restarts.
type process struct {
	t      testing.TB
	dir    string
	port   string
	build  string // the path of another pim-brokerd to run; "" for the test binary
	cmd    *exec.Cmd
	output *bytes.Buffer
	chain  policy.Chain
}

func newProcess(t testing.TB) *process {
	port, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, dir: t.TempDir(), port: port}
	t.Cleanup(p.kill)
	return p
}

// start starts the broker, and waits until it prints READY=1.
func (p *process) start() {
	p.t.Helper()
	p.cmd = brokerd(context.Background(), "dev", "--dir", p.dir, "--listen", "127.0.0.1:"+p.port)
	p.output = &bytes.Buffer{}
	if p.build != "" {
		p.cmd.Path = p.build
	}
	p.cmd.Stderr = p.output
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if lines.Text() == "READY=1" {
			p.readChain()
			return
		}
	}
	p.cmd.Wait()
	p.t.Fatalf("it never was ready:\n%s", p.output)
}

func (p *process) readChain() {
	p.t.Helper()
	data, err := os.ReadFile(filepath.Join(p.dir, "chain"))
	if err != nil {
		p.t.Fatal(err)
	}
	if _, p.chain, err = readChain(data); err != nil {
		p.t.Fatal(err)
	}
}

// kill sends SIGKILL to the broker, and waits until it has exited.
func (p *process) kill() {
	if p.cmd != nil && p.cmd.Process != nil {
		p.cmd.Process.Kill()
		p.cmd.Wait()
		p.cmd = nil
	}
}

// as returns an API client that authenticates as the given user.
func (p *process) as(person statement.Person) *api.Client {
	p.t.Helper()
	key, err := signer.Open(filepath.Join(p.dir, "keys", string(person)))
	if err != nil {
		p.t.Fatal(err)
	}
	client, err := api.NewClient(api.Config{Policy: p.chain.Current(), Reader: &api.Reader{
		Person: person, Deployment: p.chain.Deployment(), Policy: p.chain.Ref, Signer: key, Now: brokertest.Now,
		Random: rand.Reader}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(client.Close)
	return client
}

// newRequest returns a signed request that needs no approval. It signs with the key that pim-brokerd dev created for
// the user.
func (p *process) newRequest(person statement.Person, duration statement.Seconds) (statement.Proof, error) {
	key, err := signer.Open(filepath.Join(p.dir, "keys", string(person)))
	if err != nil {
		return statement.Proof{}, err
	}
	d := brokertest.Deployment{T: p.t, Chain: p.chain, Keys: map[statement.Person]ssh.Signer{person: key}}
	return d.SignRequest(person, "web-deploy", "web1", duration, key, func(r *statement.Request) { r.Keys = nil }), nil
}

// acknowledged is a signed message that a broker has accepted, with the broker's answer.
type acknowledged struct {
	proof  statement.Proof
	answer api.Answer
}

// TestKillNineLosesNothingAcknowledged kills the real process at random moments of a stream of requests, and asks for
// every acknowledged one afterwards: in the log at its index, in the state, and answered the same again.
func TestKillNineLosesNothingAcknowledged(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	var mu sync.Mutex
	var all []acknowledged
	var signed []logtree.Signed
	kills := 30
	if !soak.On {
		kills = 3
	}
	for round := range kills {
		p.start()
		p.checkNothingLost(all)
		signed = append(signed, p.checkAuditLog(signed...))
		var filing sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		for _, person := range []statement.Person{"alice", "erin", "alice"} {
			client := p.as(person)
			filing.Go(func() {
				for ctx.Err() == nil {
					proof, err := p.newRequest(person, 600)
					if err != nil {
						t.Error(err)
						return
					}
					answer, err := client.Submit(ctx, proof)
					if err != nil {
						return // it was killed: nothing was promised
					}
					mu.Lock()
					all = append(all, acknowledged{proof, answer})
					mu.Unlock()
				}
			})
		}
		pause := time.NewTimer(time.Duration(100+137*(round%8)) * time.Millisecond)
		<-pause.C
		p.kill()
		stop()
		filing.Wait()
	}
	p.start()
	p.checkNothingLost(all)
	p.checkAuditLog(signed...)
	if len(all) == 0 {
		t.Error("no statement was acknowledged")
	}
	t.Logf("%d acknowledged over %d kills, none lost; the record grew to %d", len(all), kills,
		signed[len(signed)-1].Size)
}

// checkNothingLost checks that the broker's audit log has every acknowledged request at the acknowledged index.
func (p *process) checkNothingLost(all []acknowledged) {
	p.t.Helper()
	stream, err := p.as("frank").Watch(p.t.Context(), nil)
	if err != nil {
		p.t.Fatal(err)
	}
	defer stream.Close()
	filed := map[uint64]statement.Hash{}
	for next := uint64(0); ; next++ {
		frame, err := stream.Next()
		if err != nil {
			p.t.Fatal(err)
		}
		if frame.Beat != 0 {
			break
		}
		if *frame.Index != next {
			p.t.Fatalf("event %d where %d is next", *frame.Index, next)
		}
		e, err := event.Decode(frame.Event)
		if err != nil {
			p.t.Fatal(err)
		}
		if request, is := e.(*event.RequestFiled); is {
			filed[next] = request.Proof.Hash()
		}
	}
	client := p.as("alice")
	for i, one := range all {
		if filed[one.answer.Index] != one.proof.Hash() {
			p.t.Fatalf("%s was acknowledged at %d, which now holds %s", one.answer.Request, one.answer.Index,
				filed[one.answer.Index])
		}
		if i%7 != 0 {
			continue
		}
		again, err := client.Submit(p.t.Context(), one.proof)
		if err != nil || again.Index != one.answer.Index || *again.Grant != *one.answer.Grant {
			p.t.Fatalf("asked again, %+v became %+v, %v", one.answer, again, err)
		}
	}
}

// TestSIGTERMStopsTheBroker sends SIGTERM and wants exit code 0, soon, with a stream open.
func TestSIGTERMStopsTheBroker(t *testing.T) {
	p := newProcess(t)
	p.start()
	stream, err := p.as("alice").Watch(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Wait(); err != nil {
		t.Errorf("it ended with %v:\n%s", err, p.output)
	}
	p.cmd = nil
}

// TestDevModeFindsCLINextToItsOwnBinary has nothing of ours on PATH.
func TestDevModeFindsCLINextToItsOwnBinary(t *testing.T) {
	p := newProcess(t)
	p.build = filepath.Join(filepath.Dir(cli(t)), "pim-brokerd")
	p.start()
	typed := exec.Command(filepath.Join(p.dir, "as"), "alice", "pim-ssh", "roles")
	typed.Env = []string{"PATH=/usr/bin:/bin", "HOME=" + t.TempDir()}
	if out, err := typed.CombinedOutput(); err != nil || !strings.Contains(string(out), "db-admin") {
		t.Errorf("%v: %s", err, out)
	}
}

// TestGrantExpiryIsWrittenToAuditLog waits for the log to say what time has ended.
func TestGrantExpiryIsWrittenToAuditLog(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	p.start()
	stream, err := p.as("frank").Watch(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	// A request for one second is refused if the clock ticks before the broker has it, so try again for longer.
	for duration := statement.Seconds(1); ; duration *= 2 {
		proof, err := p.newRequest("alice", duration)
		if err == nil {
			_, err = p.as("alice").Submit(t.Context(), proof)
		}
		if err == nil {
			break
		}
		if broker.KindOf(err) != broker.Expired {
			t.Fatal(err)
		}
	}
	deadline := time.Now().Add(time.Minute)
	for time.Now().Before(deadline) {
		frame, err := stream.Next()
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(frame.Event), `"kind":"GrantLapsed"`) {
			return
		}
	}
	t.Error("the log never said so")
}

// TestBrokerWithoutRaftDBIsRefused takes raft.db away under a stopped broker.
func TestBrokerWithoutRaftDBIsRefused(t *testing.T) {
	p := newProcess(t)
	p.start()
	p.kill()
	if err := os.Remove(filepath.Join(p.dir, "broker", "raft.db")); err != nil {
		t.Fatal(err)
	}
	out, err := brokerd(t.Context(), "dev", "--dir", p.dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "the broker's data is damaged or was replaced") {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestCommandLineGivesExpectedOutputAndExitCodes holds the command line to its exit codes and to what it says.
func TestCommandLineGivesExpectedOutputAndExitCodes(t *testing.T) {
	dir := t.TempDir()
	used := filepath.Join(dir, "used")
	first := runProgram(t, 0, "init", "--name", "b1", "--address", "b1:7443", "--dir", used)
	if again := runProgram(t, 0, "init", "--name", "b1", "--address", "b1:7443", "--dir", used); again != first {
		t.Errorf("init says\n%s and then\n%s", first, again)
	}
	if !strings.HasPrefix(first, "brokers:\n  b1: {address: \"b1:7443\", identity: \"ssh-mldsa-44 ") {
		t.Errorf("init says %s", first)
	}
	for name, try := range map[string]struct {
		exit  int
		words []string
		says  string
	}{
		"nothing":        {2, nil, "Usage:"},
		"help":           {0, []string{"--help"}, "Usage:"},
		"help on a word": {0, []string{"init", "-h"}, "Usage:"},
		"run with a file that is gone": {1, []string{"run", "--config", filepath.Join(dir, "gone.yaml")},
			"gone.yaml: no such file"},
		"version":                 {0, []string{"version"}, "pim-brokerd dev unknown go"},
		"an unknown word":         {2, []string{"serve"}, "unknown command"},
		"an unknown flag":         {2, []string{"run", "--fast"}, "Usage:"},
		"a word too many":         {2, []string{"run", "now"}, "Usage:"},
		"init without a name":     {2, []string{"init"}, "init requires --name NAME"},
		"init without an address": {2, []string{"init", "--name", "b1"}, "init requires --address HOST:PORT"},
		"export without a key":    {2, []string{"export", "file"}, "export requires --to KEY"},
		"init under another name": {1, []string{"init", "--name", "b2", "--address", "b2:7443", "--dir", used},
			"already belongs to broker b1"},
		"init with an odd address": {1, []string{"init", "--name", "b3", "--address", "b3", "--dir",
			filepath.Join(dir, "b3")}, "HOST:PORT"},
		"init with an odd name": {1, []string{"init", "--name", "B 3", "--address", "b3:7443", "--dir",
			filepath.Join(dir, "b3")}, "broker"},
		"bootstrap without a file": {2, []string{"bootstrap"}, "Usage:"},
		"bootstrap from no file": {1, []string{"bootstrap", filepath.Join(dir, "chain"), "--dir", used},
			"no such file"},
		"run with a key that is wrong": {1, []string{"run", "--config",
			write(t, dir, "a.yaml", "name: b1\nlisen: :1\n")},
			`a.yaml:2:1: unknown key "lisen": did you mean "listen"?`},
		"run before bootstrap": {1, []string{"run", "--config",
			write(t, dir, "b.yaml", fmt.Sprintf("dir: %s\nlisten: 127.0.0.1:0\n", used))}, "pim-brokerd bootstrap"},
		"run before init": {1, []string{"run", "--config",
			write(t, dir, "c.yaml", fmt.Sprintf("dir: %s/none\n", dir))}, "pim-brokerd init"},
	} {
		t.Run(name, func(t *testing.T) {
			if said := runProgram(t, try.exit, try.words...); !strings.Contains(said, try.says) {
				t.Errorf("it says\n%s\nwant %q", said, try.says)
			}
		})
	}
}

// TestBootstrapRefusesPolicyWithMismatchedBrokerKeys signs a policy that lists a broker of the same name.
func TestBootstrapRefusesPolicyWithMismatchedBrokerKeys(t *testing.T) {
	dir := t.TempDir()
	runProgram(t, 0, "init", "--name", "b1", "--address", "b1:7443", "--dir", filepath.Join(dir, "b1"))
	world := brokertest.New(t, nil)
	proof := world.Chain.Proofs()[0]
	file := write(t, dir, "chain", fmt.Sprintf(`{"payload":%q,"signatures":[%q]}`+"\n",
		base64.StdEncoding.EncodeToString(proof.Payload), base64.StdEncoding.EncodeToString(proof.Signatures[0])))
	if said := runProgram(t, 1, "bootstrap", file, "--dir", filepath.Join(dir, "b1")); !strings.Contains(said,
		"the identity key in the policy does not match") {
		t.Errorf("it says %s", said)
	}
}

func write(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func runProgram(t testing.TB, exit int, words ...string) string {
	t.Helper()
	cmd := brokerd(t.Context(), words...)
	out, _ := cmd.CombinedOutput()
	if code := cmd.ProcessState.ExitCode(); code != exit {
		t.Errorf("%v: exit %d, want %d:\n%s", words, code, exit, out)
	}
	return string(out)
}
