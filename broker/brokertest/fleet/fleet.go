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
	Address string             // of the only broker that they dial; empty: they spread over those of the policy
	After   *uint64            // position of their streams; nil: they start from the beginning
	Seen    *statement.LogHead // the newest checkpoint that they know; nil: none
}

// Host is an enrolled host.
type Host struct {
	broker.Host
	Identity ed25519.PrivateKey
}

// Cost is what the hosts did since the step before.
type Cost struct {
	CPU      time.Duration
	Attempts int // to connect or to report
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

// order is the first line that a process reads. Each further line is a step, which it answers with a Cost.
type order struct {
	Config
	Hosts []Host
	First int // the number of its first host in the fleet
}

// hostsPerProcess leaves a process enough files for two connections of each host.
const hostsPerProcess = 5000

// Fleet is simulated hosts. They stop with the test, or at Stop.
type Fleet struct {
	t         testing.TB
	processes []process
}

type process struct {
	cmd  *exec.Cmd
	to   io.WriteCloser
	from *bufio.Reader
}

// Start returns when the hosts are ready to connect.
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

// Connect has all hosts dial. It returns when each has had a beat whose checkpoint it verified.
func (f *Fleet) Connect() Cost { return f.do(stepConnect) }

// Reconnect breaks all streams at the same moment, and then is AwaitReturn.
func (f *Fleet) Reconnect() Cost { return f.do(stepDrop) }

// AwaitReturn returns when each host has had a beat on one more stream.
func (f *Fleet) AwaitReturn() Cost { return f.do(stepReturn) }

// AwaitOpen returns when each host has proved one more grant that is live on it.
func (f *Fleet) AwaitOpen() Cost { return f.do(stepOpen) }

// AwaitEnd returns when each host has heard of one more end.
func (f *Fleet) AwaitEnd() Cost { return f.do(stepEnd) }

// ReportEnd has all hosts report that end. It returns when brokers have taken each report.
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
