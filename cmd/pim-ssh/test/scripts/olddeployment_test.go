package scripts

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

// oldDeployment implements "olddeployment [FILE]". It replaces the running broker's deployment with one whose first
// revision has the oldest policy version that fits, as earlier releases signed it. FILE is that revision's policy.yaml,
// by default the broker's own. Nobody may have joined yet.
func (s *script) oldDeployment(ts *testscript.TestScript, _ bool, args []string) {
	s.broker(ts, false, []string{"stop"})
	dev := filepath.Join(s.work, "dev")
	stored, err := os.ReadDir(filepath.Join(dev, "broker"))
	ts.Check(err)
	for _, file := range stored {
		if !slices.Contains([]string{"name", "identity", "ca", "log"}, file.Name()) {
			ts.Check(os.RemoveAll(filepath.Join(dev, "broker", file.Name())))
		}
	}

	path := append(args, filepath.Join(dev, "policy.yaml"))[0]
	file, err := policyfile.Parse(path, []byte(ts.ReadFile(path)))
	ts.Check(err)
	file.Document.V = file.Document.MinVersion()
	now := statement.TimeOf(time.Now())
	payload, err := policy.Draft(file.Next(policy.Chain{}, now.Add(file.Lifetime)))
	ts.Check(err)
	dave, err := ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	first, err := statement.SignPayload(statement.KindPolicy, payload, dave)
	ts.Check(err)
	chain, err := client.FormatChainFile([]statement.Proof{first})
	ts.Check(err)

	ts.Check(os.WriteFile(ts.Getenv("CHAIN"), chain, 0o600))
	ts.Check(ts.Exec(ts.Getenv("BROKERD"), "bootstrap", ts.Getenv("CHAIN"), "--dir", filepath.Join(dev, "broker")))
	s.broker(ts, false, nil)
}
