package scripts

import (
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// ranCommand implements "rancommand HOST REQUEST ACCOUNT TEXT STATUS". The host reports that the approved command TEXT
// ran and exited with STATUS.
func (s *script) ranCommand(ts *testscript.TestScript, _ bool, args []string) {
	status, err := strconv.Atoi(args[4])
	ts.Check(err)
	for _, r := range []statement.Report{clitest.CommandLogin, {What: statement.CommandRan, Command: args[3]}, clitest.CommandExit(status)} {
		r.Grant = "g" + args[1][1:]
		r.Session = "s-1"
		r.Service = "sshd"
		r.Account = statement.Account(args[2])
		ts.Check(s.hosts[statement.HostName(args[0])].report(r))
	}
}
