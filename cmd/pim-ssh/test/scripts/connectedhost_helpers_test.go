package scripts

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/pam/agent/ledger"
	hostfollow "pim-ssh/pam/follow"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// followingHost runs the real ledger, follower and uplink of the host h3, behind a connection that a script can cut.
type followingHost struct {
	ledger   *ledger.Ledger
	follower *hostfollow.Follower

	mu          sync.Mutex // guards the fields below
	isCut       bool
	connections []net.Conn
}

// followingHost implements the command "host", which controls the host h3:
//
//	host start              enrols h3 with the label site=fra and connects it; the current user must be an operator
//	host disconnect         cuts its connection to the broker
//	host reconnect          lets it connect again
//	host sync               waits until it has caught up; to find out, switches to gwen and requests the role sync
//	[!] host allows USER    checks that it holds a current or future grant that lets the user in
//	host blocks KEY.pub     waits until it has received the block of that key
//	host has NUMBER         waits until it uses that policy revision
//	host receives REQUEST   waits until it has received the grant of that request
//	host finds REGEXP       waits until it has a finding whose text or suggested fix matches
func (s *script) followingHost(ts *testscript.TestScript, neg bool, args []string) {
	h := &s.following
	switch args[0] {
	case "start":
		s.startFollowing(ts)
	case "disconnect", "reconnect":
		h.mu.Lock()
		defer h.mu.Unlock()
		h.isCut = args[0] == "disconnect"
		for _, c := range h.connections {
			c.Close()
		}
	case "sync":
		s.as(ts, false, []string{"gwen"})
		if err := ts.Exec("pim-ssh", "request", "sync@h3", "--why", "sync", "--no-wait"); !strings.Contains(ts.ReadFile("stderr"), "removed") {
			ts.Check(err)
		}
		marker := broker.RequestID(anyID.FindString(ts.ReadFile("stdout"))).Stem()
		ts.Check(clitest.WaitFor(func() bool { return slices.Contains(h.ledger.Stems(), marker) || h.ledger.IsRemoved() }))
	case "allows":
		now := h.ledger.Snapshot()
		open := h.ledger.Find(func(g broker.Grant) bool {
			return string(g.Person) == args[1] && now.Stopped == nil && now.Now() < g.Until && hostverify.CheckHost(g, now.Host) == nil
		})
		if neg == (len(open) > 0) {
			ts.Fatalf("h3 has %d valid grants for %s; want none: %t", len(open), args[1], neg)
		}
	case "blocks":
		ts.Check(clitest.WaitFor(func() bool {
			saved, _ := os.ReadFile(ts.MkAbs("run/blocked-keys"))
			return strings.Contains(string(saved), strings.Fields(string(publicKeyIn(ts, args[1])))[1])
		}))
	case "has":
		ts.Check(clitest.WaitFor(func() bool { return fmt.Sprint(h.ledger.Chain().Ref().Revision) == args[1] }))
	case "receives":
		ts.Check(clitest.WaitFor(func() bool { return slices.Contains(h.ledger.Stems(), broker.RequestID(args[1]).Stem()) }))
	case "finds":
		want := regexp.MustCompile(args[1])
		var found string
		if clitest.WaitFor(func() bool {
			found = fmt.Sprint(h.follower.Findings(), h.ledger.Snapshot().Stopped)
			return want.MatchString(found)
		}) != nil {
			ts.Fatalf("no finding of h3 matches %q; it has: %s", args[1], found)
		}
	default:
		ts.Fatalf("unknown command: host %s", args[0])
	}
}

func (s *script) startFollowing(ts *testscript.TestScript) {
	ts.Check(os.WriteFile(ts.MkAbs("h3.pub"), []byte(hosttest.HostKey), 0o600))
	ts.Check(ts.Exec("pim-ssh", "host", "add", "h3", "--label", "site=fra"))
	s.hostJoin(ts, false, []string{"stdout", "h3", "h3.pub"})

	h := &s.following
	log := slog.New(slog.DiscardHandler)
	clocks := new(hosttest.FakeClock).Clock()
	id := statement.HashOf([]byte("h3"))
	agentDir, err := storage.NewAgentDir(ts.MkAbs("machine-h3"), log, time.Now)
	ts.Check(err)
	ts.Check(os.MkdirAll(ts.MkAbs("run"), 0o700))
	ts.Check(os.MkdirAll(ts.MkAbs("enforcing"), 0o700))
	h.ledger, err = ledger.Open(ledger.Config{AgentDir: agentDir, RunDir: ts.MkAbs("run"), EnforcingDir: ts.MkAbs("enforcing"),
		MachineID: id, BootID: "boot", Limits: ledger.DefaultLimits(), Clock: clocks, Random: rand.Reader, Log: log})
	ts.Check(err)
	reporter, err := report.New(report.Config{Host: h.ledger, Identity: h.ledger.Enrolment().Identity, AgentDir: agentDir, Clock: clocks, Log: log})
	ts.Check(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	go h.relay(listener, h.ledger.Chain().Current().Brokers["dev"].Address)
	address := listener.Addr().String()
	uplink := uplinktest.Start(s.t)
	uplink.Proxy = ts.Getenv("PIM_SSH_PROXY")
	if uplink.Proxy != "" {
		address = "" // use the broker's address from the policy
	}
	h.follower = hostfollow.New(hostfollow.Config{Ledger: h.ledger, AgentDir: agentDir, Reports: reporter, Uplink: uplink,
		Broker: address, MachineID: id, HostKeys: hosttest.ReadHostKeys, Clock: clocks, Log: log})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { h.follower.Run(ctx) })
	s.stops = append(s.stops, func() {
		stop()
		running.Wait()
		listener.Close()
		h.ledger.Close()
	})
}

// relay forwards the host's connections to the broker. While isCut is set, it closes them instead.
func (h *followingHost) relay(listener net.Listener, address string) {
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	for {
		host, err := listener.Accept()
		if err != nil {
			return
		}
		broker, err := net.Dial("tcp", address)
		h.mu.Lock()
		h.connections = append(h.connections, host)
		if err != nil || h.isCut {
			host.Close()
		}
		h.mu.Unlock()
		if err == nil {
			go pipe(broker, host)
			go pipe(host, broker)
		}
	}
}
