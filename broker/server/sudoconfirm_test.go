package server

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

const requestCode statement.AskCode = "k7m29qxt"

func commandRequestReport(code statement.AskCode, account statement.Account) statement.Report {
	return statement.Report{What: statement.CommandRequested, Account: account,
		Command: "/usr/bin/systemctl restart postgresql",
		Asked:   &statement.CommandRequest{Code: code, Role: "db-admin", As: "root", Duration: 3600}}
}

// Device codes are phished: mallory runs a command on a host and sends alice the code to confirm. For everybody but
// mallory the answer is the same as for a code that was never made.
func TestThreat_SudoConfirmationCodeWorksOnlyForItsOwnAccount(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.submitReport("db1", commandRequestReport(requestCode, "mallory"))
	_, guessed := s.clientOf("alice").Ask(t.Context(), "00000000")
	for _, person := range []statement.Person{"alice", "bob", "dave", "frank"} {
		_, err := s.clientOf(person).Ask(t.Context(), requestCode)
		if broker.KindOf(err) != broker.Missing ||
			!strings.Contains(err.Error(), "unknown or expired code k7m2-9qxt") {
			t.Errorf("%s: %v", person, err)
		}
		if same := strings.ReplaceAll(guessed.Error(), "0000-0000", "k7m2-9qxt"); err.Error() != same {
			t.Errorf("%s learns that the code exists: %v; for one that does not: %v", person, err, same)
		}
	}
	proof, err := s.clientOf("mallory").Ask(t.Context(), requestCode)
	s.must(err)
	if o, err := statement.Open(proof); err != nil || o.Body.(statement.Report).Account != "mallory" {
		t.Errorf("%+v, %v", o, err)
	}
	if _, err := s.clientOf("mallory").Ask(t.Context(), "K7M2-9QXT"); broker.KindOf(err) != broker.Invalid {
		t.Errorf("another spelling: %v", err)
	}
}
