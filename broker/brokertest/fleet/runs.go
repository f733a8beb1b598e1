package fleet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// The commands that make a child process simulate sudo runs. The input line for stepRun is "run GRANT RUNS PERBATCH",
// with the fields of a Playbook.
const (
	stepRun  step = "run"
	stepSend step = "send"
)

// Playbook describes a series of Ansible-like sudo runs under one grant.
type Playbook struct {
	Grant    broker.GrantID
	Runs     int // on each host
	PerBatch int // the maximum number of reports in a batch; 1 sends each alone
}

// Run makes each host sign the reports of a playbook, three for each sudo run, without sending them. This lets a
// benchmark time SendRuns without the signing, which real hosts do on their own CPUs.
func (f *Fleet) Run(p Playbook) Cost {
	return f.do(step(fmt.Sprint(stepRun, " ", p.Grant, " ", p.Runs, " ", p.PerBatch)))
}

// SendRuns makes all hosts concurrently send the reports from Run, each host in order. It waits until the brokers have
// accepted all of them.
func (f *Fleet) SendRuns() Cost { return f.do(stepSend) }

// takeRunStep handles stepRun and stepSend, and ignores other steps.
func (h *host) takeRunStep(s step) {
	switch words := strings.Fields(string(s)); step(words[0]) {
	case stepRun:
		runs, _ := strconv.Atoi(words[2]) // cannot fail: Fleet.Run formatted both numbers
		perBatch, _ := strconv.Atoi(words[3])
		reports := brokertest.SudoRuns(words[1], "root", rand.N(100_000), runs, brokertest.Now())
		for some := range slices.Chunk(reports, perBatch) {
			h.sign(some)
		}
	case stepSend:
		for _, proof := range h.signed {
			h.submit(proof)
		}
		h.signed = nil
	}
}

// sign signs the reports as one message, and queues it for sending. If the message would be too large, it splits the
// reports in two, as the real agent does.
func (h *host) sign(reports []statement.Report) {
	signer, err := ssh.NewSignerFromSigner(h.Identity)
	exitIf(err)
	r := reports[0]
	if len(reports) > 1 {
		r = brokertest.Batch(reports...)
	}
	r.Head = h.head()
	r.Sequence = h.sequence + 1

	proof, err := statement.Sign(r, signer)
	if half := len(reports) / 2; err != nil && half > 0 {
		h.sign(reports[:half])
		h.sign(reports[half:])
		return
	}
	exitIf(err)

	h.sequence = r.Sequence
	h.signed = append(h.signed, proof)
}

func (h *host) head() statement.Head {
	now := brokertest.Now()
	return statement.Head{V: statement.Version, Kind: statement.KindReport, Deployment: h.chain.Deployment(),
		Policy: h.chain.Ref(), Host: h.Name, Created: now, NotAfter: now + 3600, Nonce: brokertest.Nonce()}
}
