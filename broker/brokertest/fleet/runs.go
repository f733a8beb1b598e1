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

// The steps of sudo runs. The first is followed by the fields of a Playbook.
const (
	stepRun  step = "run"
	stepSend step = "send"
)

// Playbook is sudo runs under one grant, like those of Ansible.
type Playbook struct {
	Grant    broker.GrantID
	Runs     int // on each host
	PerBatch int // reports, if so many fit; with 1 each is sent alone
}

// Run has each host sign the reports of a playbook, three for a run. That is work for the host's own processor.
func (f *Fleet) Run(p Playbook) Cost {
	return f.do(step(fmt.Sprint(stepRun, " ", p.Grant, " ", p.Runs, " ", p.PerBatch)))
}

// SendRuns has all hosts send those reports at once, each in its order. It returns when brokers have taken all.
func (f *Fleet) SendRuns() Cost { return f.do(stepSend) }

// takeRunStep takes a step if it is one of sudo runs.
func (h *host) takeRunStep(s step) {
	switch words := strings.Fields(string(s)); step(words[0]) {
	case stepRun:
		runs, _ := strconv.Atoi(words[2]) // Run wrote both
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

// sign signs reports as one statement. Like the agent, it halves a batch that is too large.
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
