package scripts

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/enroltest"
)

// enrolFleet implements "enrolfleet N". It enrols N hosts named node0000, node0001 and so on, with the label tier=db.
// dave signs their tokens.
func (s *script) enrolFleet(ts *testscript.TestScript, _ bool, args []string) {
	size, err := strconv.Atoi(args[0])
	ts.Check(err)
	data, err := os.ReadFile(filepath.Join(s.work, "dev", "chain"))
	ts.Check(err)
	d := brokertest.New(s.t, nil)
	d.Chain, err = client.ReadChain(data)
	ts.Check(err)
	d.Keys["dave"], err = ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	ts.Check(enroltest.Submit(api.Config{Policy: d.Chain.Current()}, size, func(n int) (statement.Proof, error) {
		return d.Enrolment(statement.HostName(fmt.Sprintf("node%04d", n)), "db", brokertest.Key(s.t)), nil
	}))
}

// enrolTokens implements "enroltokens DIRECTORY". It enrols one host for each token file, using the same code as
// pim-hostd enrol.
func (s *script) enrolTokens(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(enroltest.WithTokens(s.t, ts.MkAbs(args[0]), api.Config{}))
}
