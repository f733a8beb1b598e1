package scripts

import (
	"crypto/rand"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// sudoRequest implements "[!] sudorequest VARIABLE HOST ACCOUNT COMMAND [REASON...]". The host reports that the account
// ran pim-ssh sudo COMMAND, and VARIABLE is set to the confirmation code. With !, the broker must refuse the report.
func (s *script) sudoRequest(ts *testscript.TestScript, fails bool, args []string) {
	var random [5]byte
	rand.Read(random[:])
	code := statement.NewAskCode(random)
	r := clitest.CommandRequest(code, statement.Account(args[2]))
	r.Command = args[3]
	r.Why = strings.Join(args[4:], " ")
	ts.Setenv(args[0], code.Display())
	if err := s.hosts[statement.HostName(args[1])].report(r); (err != nil) != fails {
		ts.Fatalf("sending the report returned error %v; want failure: %t", err, fails)
	}
}

// confirmCode implements "[!] confirmcode CODE ANSWER [ARG...]". It runs pim-ssh confirm on a terminal and types ANSWER
// at the prompt. With !, the command must fail.
func (s *script) confirmCode(ts *testscript.TestScript, fails bool, args []string) {
	s.onTerminal(ts, fails, append([]string{"pim-ssh", "confirm", args[0]}, args[2:]...), "[y/N] ",
		func(string) string { return args[1] })
}
