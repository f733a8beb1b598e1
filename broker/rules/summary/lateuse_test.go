package summary

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestGrantSummaryFlagsUseAfterRevocation(t *testing.T) {
	for want, last := range map[string]statement.Report{
		"1 login": {What: statement.SessionClosed, At: 101}, // the revocation ended it
		"1 login, 1 sudo run, still used 20s after the revocation (by the host's clock)": {What: statement.CommandRan, At: 120},
	} {
		a := Access{State: string(broker.PhaseRevoked), EndedAt: 100}
		row := Event{Hosts: []statement.HostName{"db1"}}
		a.addReport(Question{}, row, statement.Report{What: statement.SessionOpened, Service: "sshd", At: 90})
		a.addReport(Question{}, row, last)
		if a.Done() != want {
			t.Errorf("got %q, want %q", a.Done(), want)
		}
	}
}
