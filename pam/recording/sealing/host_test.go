//go:build root

package sealing

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/report"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/uplinktest"
)

const relayEnv = "PIM_TEST_RELAY"

func TestMain(m *testing.M) {
	if from, to, isRelay := strings.Cut(os.Getenv(relayEnv), " "); isRelay {
		relay(from, to)
	}
	hosttest.RunTests(m)
}

// relay runs as a process inside a session, and forwards connections to the agent. The recorders run in the test's own
// process, and connect through the relay so that the agent finds them in that session.
func relay(from, to string) {
	l := must(net.Listen("unix", from))
	fmt.Println("ready")
	for {
		recorder := must(l.Accept())
		go func() {
			defer recorder.Close()
			agent, err := net.Dial("unix", to)
			if err != nil {
				return
			}
			defer agent.Close()
			go func() {
				_, _ = io.Copy(agent, recorder)
				_ = agent.(*net.UnixConn).CloseWrite()
			}()
			_, _ = io.Copy(recorder, agent)
		}()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var frank = must(signtest.NewAgeIdentity())

func recordingsFor(reader *age.X25519Identity) *policy.Recordings {
	return &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(reader.Recipient().String())}, Keep: statement.Day}
}

// host is an agent with a sealer, wired as in cmd/pim-hostd, and a scripted broker. The sealer's clock is stopped, and
// the test triggers each of its ticks.
type host struct {
	*hosttest.Machine
	t       *testing.T
	broker  *hosttest.ScriptedBroker
	sockets string // the directory of the sockets
	runDir  string
	limits  limits
	rules   int
	beatAt  time.Time
	grants  []broker.Dossier
	time    hosttest.FakeClock
	timers  atomic.Int64 // how many timers the sealer has set
	runs    bool         // let the sealer tick by itself, on the real clock

	*Sealer
	ledger   *ledger.Ledger
	agent    *agent.Agent
	reporter *report.Reporter
	logs     *logFollower
	stop     func()
}

// newHost returns a host on which db-admin has the given recording mode. Its agent is not running yet.
func newHost(t *testing.T, mode policy.Record) *host {
	t.Helper()
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Record = mode
		if mode != policy.RecordNone {
			doc.Recordings = recordingsFor(frank)
		}
		doc.Roles["db-admin"] = role
	})
	h := &host{Machine: hosttest.NewMachine(t, d), t: t, broker: hosttest.NewScriptedBroker(t, d, d.BrokerKey),
		sockets: must(os.MkdirTemp("", "pim")), limits: defaultLimits, rules: feature.RecordingHashes}
	t.Cleanup(func() { _ = os.RemoveAll(h.sockets) })
	h.check(os.Chmod(h.sockets, 0o755))
	h.runDir = filepath.Join(h.Dir, "run")
	h.time.Stop()
	h.Enforce()
	return h
}

func (h *host) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("%v\nthe agent's log:\n%s", err, h.Log)
	}
}

func (h *host) socket(name string) string { return filepath.Join(h.sockets, name) }

type observers struct {
	*report.Reporter
	sealer *Sealer
}

func (o observers) SessionOpened(s system.Session) {
	o.Reporter.SessionOpened(s)
	o.sealer.SessionOpened(s)
}

// start starts an agent, and waits until it is connected to the broker.
func (h *host) start() *host {
	h.t.Helper()
	files := h.AgentDir()
	clocks := h.Clock.Clock()
	log := h.Log.Logger()
	l := must(ledger.Open(ledger.Config{AgentDir: files, RunDir: h.runDir, EnforcingDir: filepath.Join(h.runDir, "..", "enforcing"),
		MachineID: hosttest.MachineID, BootID: h.BootID, Limits: ledger.DefaultLimits(), Clock: clocks, Random: rand.Reader,
		Log: log}))
	own := clock.Clock{Wall: h.time.Wall, Boot: h.time.Boot, After: func(d time.Duration) <-chan time.Time {
		h.timers.Add(1)
		if d == tickPause || d == pendingWait {
			return nil
		}
		return time.After(min(d, 20*time.Millisecond))
	}}
	if h.runs {
		own = clocks
	}
	s := must(New(Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, BootID: h.BootID, Clock: own, Log: log,
		Socket: must(agent.Listen(h.socket("record"), -1, 0o666))}))
	s.limits = h.limits
	reporter := must(report.New(report.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, Clock: clocks, Log: log}))
	follower := follow.New(follow.Config{Ledger: l, AgentDir: files, Reports: reporter, Chunks: s, Uplink: uplinktest.Start(h.t),
		Broker: h.broker.Address(), MachineID: hosttest.MachineID, HostKeys: hosttest.ReadHostKeys, Clock: clocks, Log: log})
	a := must(agent.New(h.t.Context(), agent.Config{Ledger: l, AgentDir: files, Observer: observers{reporter, s}, Recorder: s,
		Connection: follower, Units: h.Units, Names: h.NameService(), Clock: clocks, Log: log, RunDir: h.runDir,
		Tools:  sudoers.Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers"},
		BootID: h.BootID, OwnProcs: must(agent.OwnProcs(h.Units.Trees)), Helper: hosttest.HelperUID,
		Lookup: hosttest.LookupUID, Exempt: func() []statement.Account { return nil }}))
	sockets := must(agent.ListenOwn(h.socket("pam"), h.socket("principals"), 0))
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = a.Run(ctx, sockets, follower.Run) })
	tasks.Go(func() { reporter.Run(ctx, a) })
	tasks.Go(func() { s.Run(ctx, a, reporter) })
	h.Sealer = s
	h.ledger = l
	h.agent = a
	h.reporter = reporter
	h.logs = s.newLogFollower()
	h.stop = sync.OnceFunc(func() {
		cancel()
		tasks.Wait()
		_ = l.Close()
	})
	h.t.Cleanup(h.stop)
	<-s.loaded
	h.hearBroker()
	return h
}

// hearBroker sends the list of grants and a heartbeat. It repeats that until they arrive, because the stream of an
// earlier agent may consume some.
func (h *host) hearBroker() {
	h.t.Helper()
	h.waitFor("a beat", func() bool {
		h.beat()
		return h.ledger.Snapshot().Rules == int64(h.rules)
	})
}

func (h *host) beat() {
	h.beatAt = time.Now()
	if len(h.broker.Lines) == 0 {
		var list []byte
		for _, d := range h.grants {
			list = fmt.Appendf(list, "%s\n", hosttest.Encode(h.t, watch.Frame{Dossier: &d}))
		}
		h.broker.Lines <- append(list, hosttest.Encode(h.t, watch.Frame{Index: hosttest.Index(7),
			Beat: statement.TimeOf(h.Clock.Wall()), Rules: h.rules})...)
	}
}

func (h *host) waitFor(what string, holds func() bool) {
	h.t.Helper()
	isDone := false
	defer func() {
		if !isDone {
			h.t.Log(h.Log)
		}
	}()
	wait.For(h.t, what, holds)
	isDone = true
}

// step advances the sealer's clock by the time between two ticks, and runs one tick. It reports whether there is more work.
func (h *host) step() (more bool) {
	if time.Since(h.beatAt) > 2*time.Second { // send heartbeats, or the host would consider its stream stale
		h.beat()
	}
	h.time.Pass(tickPause)
	more = h.logs.poll()
	return h.tick() || more
}

func (h *host) stepUntil(what string, holds func() bool) {
	h.t.Helper()
	h.waitFor(what, func() bool { h.step(); return holds() })
}

// settle runs ticks until the broker has all chunks and reports, and checks that no recording files are left on the host.
func (h *host) settle() {
	h.t.Helper()
	h.waitFor("nothing waits", func() bool {
		if h.recordings.used() > 0 {
			h.time.Pass(10 * time.Second)
		}
		return !h.step() && h.recordings.used() == 0 && h.reporter.Stats().Waiting == 0
	})
	if left := h.segments(); len(left) > 0 {
		h.t.Errorf("files stay: %v", left)
	}
}

func (h *host) segments() []string { return must(filepath.Glob(filepath.Join(h.journal.dir, "0*"))) }

// revise sends the host a new policy revision, and waits until the host has it.
func (h *host) revise(edit func(*policy.Document)) {
	h.t.Helper()
	h.Deployment.Chain = hosttest.NextRevision(h.Deployment, edit)
	proofs := h.Deployment.Chain.Proofs()
	h.send(watch.Frame{Policy: &proofs[len(proofs)-1]}, func() bool { return h.ledger.Chain().Ref() == h.Deployment.Chain.Ref() })
}

func (h *host) send(frame watch.Frame, hasArrived func() bool) {
	h.t.Helper()
	h.waitFor("a frame arrives", func() bool {
		if !hasArrived() && len(h.broker.Lines) == 0 {
			h.broker.SendFrame(frame)
		}
		return hasArrived()
	})
}

// grant opens a db-admin grant for a user.
func (h *host) grant(person statement.Person) broker.Dossier {
	h.t.Helper()
	return h.open(hosttest.DBAdminGrant(person, "db1")(h.Deployment))
}

func (h *host) open(d broker.Dossier) broker.Dossier {
	h.t.Helper()
	h.send(watch.Frame{Dossier: &d}, func() bool { _, known := h.ledger.Lookup(d.Stem()); return known })
	h.grants = append(h.grants, d)
	h.waitFor("the grant is open", func() bool { return h.agent.HasWindowFile(d.Stem()) })
	return d
}

// run is a sudo run, or one command of a login. For a login, the process in the field sudo stands in for sshd.
type run struct {
	system.Session
	h      *host
	sudo   *hosttest.Caller
	relay  *exec.Cmd
	socket string
}

// askSudo starts a sudo run that has passed PAM's account phase, but has not yet told the agent its target account.
func (h *host) askSudo(account statement.Account) *run {
	h.t.Helper()
	return run{h: h}.askSudo(account)
}

// askSudo is like host.askSudo, but starts the sudo run inside the login, if there is one.
func (login run) askSudo(account statement.Account) *run {
	h := login.h
	h.t.Helper()
	r := &run{h: h}
	h.waitFor("sudo is allowed", func() bool {
		r.sudo = hosttest.NewCaller(h.t, int(hosttest.Accounts[account]), 0)
		if login.N != 0 {
			h.check(login.cgroup().Add(r.sudo.Cmd.Process.Pid))
		}
		return r.sudo.Ask(h.socket("pam"), &wire.Account{Service: "sudo", User: string(account), RUser: string(account)}).Allow
	})
	all := h.agent.Sessions()
	r.Session = all[len(all)-1]
	r.startRecorder("")
	return r
}

// login starts a login under a grant of alice's, without a recorder.
func (h *host) login(d broker.Dossier, account string) run {
	h.t.Helper()
	r := run{h: h}
	cert := h.Deployment.Certificate(d, h.Deployment.Keys["alice"], nil)
	h.waitFor("the login is allowed", func() bool {
		r.sudo = hosttest.NewCaller(h.t, 0, 0)
		return r.sudo.Ask(h.socket("pam"), &wire.Open{Service: "sshd", User: account,
			AuthInfo: "publickey " + string(ssh.MarshalAuthorizedKey(cert))}).Allow
	})
	all := h.agent.Sessions()
	r.Session = all[len(all)-1]
	return r
}

// startRecorder runs shell commands in the session, and then turns that shell into a relay. So the relay is the parent
// of any process that the commands leave in the background.
func (r *run) startRecorder(commands string) *run {
	r.h.t.Helper()
	r.socket = r.h.socket(rand.Text()[:8])
	r.relay = r.start(fmt.Sprintf("%s\n%s='%s %s' exec /proc/%d/exe", commands, relayEnv, r.socket, r.h.socket("record"), os.Getpid()))
	return r
}

// start runs shell commands in the session, and waits until they have printed a line.
func (r *run) start(commands string) *exec.Cmd {
	r.h.t.Helper()
	shell := exec.Command("/bin/sh", "-c", "read moved\n"+commands)
	shell.Env = []string{"PATH=/usr/bin:/bin"}
	in := must(shell.StdinPipe())
	out := must(shell.StdoutPipe())
	r.h.check(shell.Start())
	r.h.t.Cleanup(func() { _ = shell.Process.Kill(); _ = shell.Wait() })
	r.h.check(errors.Join(r.cgroup().Add(shell.Process.Pid), in.Close()))
	must(bufio.NewReader(out).ReadString('\n'))
	return shell
}

func (r *run) cgroup() system.Cgroup {
	unit, _ := r.h.Units.Cgroup(r.Stem)
	return unit.Child(r.Name())
}

// sudo starts a sudo run from account to postgres.
func (h *host) sudo(account statement.Account) *run {
	h.t.Helper()
	r := h.askSudo(account)
	r.begin()
	return r
}

func (r *run) begin() {
	r.h.t.Helper()
	r.sudo.BeginSession("postgres")
	r.h.waitFor("the session has begun", func() bool {
		r.h.sessions.mu.Lock()
		defer r.h.sessions.mu.Unlock()
		e := r.h.sessions.byNumber[r.N]
		return e != nil && !e.IsPending()
	})
}

func (r *run) killRecorder() {
	_ = r.relay.Process.Kill()
	_ = r.relay.Wait()
}

// tryRecord starts a recorder that waits up to six minutes for the agent, whatever the role's recording mode. So no
// test can fail because the recorder gave up.
func (r *run) tryRecord(command string) (*protocol.Sender, error) {
	return protocol.Start(protocol.Options{Socket: r.socket, Sudo: true, Begin: recording.Begin{Command: command}, Required: true,
		Patience: 6 * time.Minute})
}

func (r *run) record(command string) *protocol.Sender {
	r.h.t.Helper()
	sender, err := r.tryRecord(command)
	r.h.check(err)
	return sender
}

// taken returns how many events the sealer has read from all recorders that it remembers.
func (h *host) taken() (n uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.chains {
		n += c.taken
	}
	return n
}

// print records text as output, and waits until the sealer has read it.
func (h *host) print(to *protocol.Sender, text string) {
	h.t.Helper()
	const chunk = 16 << 10
	want := h.taken() + uint64((len(text)+chunk-1)/chunk)
	to.AddAll(recording.KindOutput, []byte(text))
	h.waitFor("the output is read", func() bool { return h.taken() >= want })
}

func (h *host) end(s *protocol.Sender) {
	h.t.Helper()
	h.check(s.Close(recording.End{Status: new(0)}))
}

// played is a recording as the broker has received it.
type played struct {
	recording.Header        // the header of the latest chunk
	text             string // its output, with the markers [gap BYTES: WHY] and [end WHY]
	command          string
	anchors          []statement.Report
	newest           statement.Hash
	pieces           []recording.Piece
}

func (p played) anchor() statement.Report { return p.anchors[len(p.anchors)-1] }

// play decrypts all recordings that the broker has received, in order of first arrival. The test fails if a recording's
// hash chain forks, or if a reported hash does not match its chunk.
func (h *host) play(readers ...age.Identity) (all []*played) {
	h.t.Helper()
	byID := map[statement.RecordingID]*played{}
	of := func(id statement.RecordingID) *played {
		if byID[id] == nil {
			byID[id] = &played{}
			all = append(all, byID[id])
		}
		return byID[id]
	}
	hashes := map[string]statement.Hash{}
	for _, piece := range h.broker.Chunks() {
		header := must(piece.Claimed())
		p := of(header.Recording)
		key := fmt.Sprint(header.Recording, header.Number)
		if before, isRepeated := hashes[key]; isRepeated {
			if before != piece.Proof.Hash() {
				h.t.Errorf("two pieces of number %d", header.Number)
			}
			continue
		}
		if header.Number != p.Number+1 {
			p.text += "[missing]"
		} else if header.Previous != p.newest || p.Last {
			h.t.Errorf("piece %d does not follow the one before", header.Number)
		}
		hashes[key] = piece.Proof.Hash()
		p.Header = header
		p.newest = piece.Proof.Hash()
		p.pieces = append(p.pieces, piece)
		for _, e := range must(piece.Events(append(readers, frank)...)) {
			switch e.Kind {
			case recording.KindBegin:
				p.command = must(recording.DetailOf[recording.Begin](e)).Command
			case recording.KindGap:
				gap := must(recording.DetailOf[recording.Gap](e))
				p.text += fmt.Sprintf("[gap %d: %s]", gap.Bytes, gap.Why)
			case recording.KindEnd:
				p.text += strings.TrimSpace("[end "+must(recording.DetailOf[recording.End](e)).Why) + "]"
			default:
				p.text += string(e.Data)
			}
		}
	}
	for _, r := range h.broker.Reports() {
		if r.What != statement.SessionRecorded {
			continue
		}
		p := of(r.Anchor.ID)
		if len(p.anchors) == 0 || p.anchor().Nonce != r.Nonce { // skip a report that was resent after its answer was lost
			p.anchors = append(p.anchors, r)
		}
		if hash, has := hashes[fmt.Sprint(r.Anchor.ID, r.Anchor.Pieces)]; has && hash != r.Anchor.Newest {
			h.t.Errorf("the anchor of piece %d has another hash", r.Anchor.Pieces)
		}
		if p.Number > 0 && (r.Grant != string(p.Grant) || r.Session != p.Session || r.Account != p.Account) {
			h.t.Errorf("anchor %+v of %+v", r, p.Header)
		}
	}
	return all
}

// want calls settle, and checks that there is exactly one recording, with the given text and number of gaps.
func (h *host) want(text string, gaps uint64, readers ...age.Identity) *played {
	h.t.Helper()
	h.settle()
	all := h.play(readers...)
	if len(all) != 1 {
		h.t.Fatalf("%d recordings\n%s", len(all), h.Log)
	}
	h.wantPlayed(all[0], text, gaps)
	return all[0]
}

func (h *host) wantPlayed(p *played, text string, gaps uint64) {
	h.t.Helper()
	if p.text != text {
		h.t.Errorf("played %.300q, want %.300q", p.text, text)
	}
	if r := p.anchor(); !r.Anchor.Last || r.Anchor.Pieces != p.Number || r.Anchor.Gaps != gaps || (r.Why == "") != (gaps == 0) {
		h.t.Errorf("the last anchor is %+v (%s), want %d pieces and %d gaps", r.Anchor, r.Why, p.Number, gaps)
	}
}
