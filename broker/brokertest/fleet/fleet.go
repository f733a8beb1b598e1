package fleet

import (
	"bufio"
	"cmp"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Config is what all hosts of a fleet know when it starts.
type Config struct {
	Chain   []statement.Proof
	Address string             // the only broker to dial; if empty, hosts spread over the policy's brokers
	After   *uint64            // the log index at which the hosts' streams resume; nil starts from the beginning
	Seen    *statement.LogHead // the newest checkpoint that the hosts know, or nil
}

// Host is an enrolled host.
type Host struct {
	broker.Host
	Identity ed25519.PrivateKey
}

// Cost is the work that the hosts have done since the previous step.
type Cost struct {
	CPU      time.Duration
	Attempts int // attempts to connect or to send a report
	Dials    int
}

// step is something that every host of a process does, or waits for.
type step string

const (
	stepConnect step = "connect"
	stepDrop    step = "drop"
	stepReturn  step = "return"
	stepOpen    step = "open"
	stepEnd     step = "end"
	stepReport  step = "report"
)

// order is the first line of a child process's input. Each further line is a step, which the child answers with a Cost.
type order struct {
	Config
	Hosts []Host
	First int // the index of Hosts[0] in the whole fleet
}

// hostsPerProcess is low enough that two connections per host fit within a process's limit of open files.
const hostsPerProcess = 5000

// Fleet is a set of simulated hosts. They run until the test ends or Stop is called.
type Fleet struct {
	t         testing.TB
	processes []process
}

type process struct {
	cmd  *exec.Cmd
	to   io.WriteCloser
	from *bufio.Reader
}

// Start starts the hosts' processes, and returns when the hosts are ready to connect.
func Start(t testing.TB, config Config, hosts []Host) *Fleet {
	t.Helper()
	f := &Fleet{t: t}
	t.Cleanup(f.Stop)

	for some := range slices.Chunk(hosts, hostsPerProcess) {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), processEnv+"=1", "GOGC=400")
		cmd.Stderr = os.Stderr
		to, errTo := cmd.StdinPipe()
		from, errFrom := cmd.StdoutPipe()
		f.must(cmp.Or(errTo, errFrom, cmd.Start()))
		first := len(f.processes) * hostsPerProcess
		f.processes = append(f.processes, process{cmd, to, bufio.NewReader(from)})
		f.must(json.NewEncoder(to).Encode(order{config, some, first}))
	}

	f.wait()
	return f
}

// Connect makes all hosts dial, and waits until each has received a heartbeat and verified its checkpoint.
func (f *Fleet) Connect() Cost { return f.do(stepConnect) }

// Reconnect breaks all streams at the same moment, and then waits like AwaitReturn.
func (f *Fleet) Reconnect() Cost { return f.do(stepDrop) }

// AwaitReturn waits until each host has reconnected and received a heartbeat.
func (f *Fleet) AwaitReturn() Cost { return f.do(stepReturn) }

// AwaitOpen waits until each host has verified another grant that is live on it.
func (f *Fleet) AwaitOpen() Cost { return f.do(stepOpen) }

// AwaitEnd waits until each host has been told that another grant has ended.
func (f *Fleet) AwaitEnd() Cost { return f.do(stepEnd) }

// ReportEnd makes all hosts report the end of the grant from AwaitEnd, and waits until the brokers have accepted every
// report.
func (f *Fleet) ReportEnd() Cost { return f.do(stepReport) }

// Stop ends the processes.
func (f *Fleet) Stop() {
	for _, p := range f.processes {
		if err := cmp.Or(p.to.Close(), p.cmd.Wait()); err != nil {
			f.t.Error(err)
		}
	}
	f.processes = nil
}

func (f *Fleet) do(s step) Cost {
	f.t.Helper()
	for _, p := range f.processes {
		_, err := fmt.Fprintln(p.to, s)
		f.must(err)
	}
	return f.wait()
}

func (f *Fleet) wait() (all Cost) {
	f.t.Helper()
	for _, p := range f.processes {
		var one Cost
		line, err := p.from.ReadBytes('\n')
		f.must(cmp.Or(err, json.Unmarshal(line, &one)))
		all = Cost{all.CPU + one.CPU, all.Attempts + one.Attempts, all.Dials + one.Dials}
	}
	return all
}

func (f *Fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal("simulated hosts: ", err)
	}
}
