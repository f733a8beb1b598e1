package fsm

import (
	"fmt"
	"testing"

	"pim-ssh/broker/statement"
)

// commandRequestReport returns a host's report that an account has requested approval to run a command.
func commandRequestReport(code statement.AskCode, account statement.Account) statement.Report {
	return statement.Report{What: statement.CommandRequested, Service: "pim-ssh", Account: account,
		Command: "/usr/bin/systemctl restart postgresql", Why: "INC-42",
		Asked: &statement.CommandRequest{Code: code, Role: "db-admin", As: "root", Duration: 3600}}
}

// requestCode returns a different request code for each n.
func requestCode(n int) statement.AskCode {
	return statement.NewAskCode([5]byte{byte(n), byte(n >> 8)})
}

func TestCodeForRequestingSudoExpiresAfterTenMinutes(t *testing.T) {
	dep := newFourBrokers(t)
	at := dep.accept(dep.signReport("db1", commandRequestReport("k7m29qxt", "alice")))
	want := SudoRequest{"k7m29qxt", "db1", "alice", dep.now, at.Index}
	for sentence, c := range map[string]struct {
		code  statement.AskCode
		after statement.Seconds
		open  bool
	}{
		"at once":                {"k7m29qxt", 0, true},
		"in its last second":     {"k7m29qxt", statement.AskCodeLife - 1, true},
		"after that":             {"k7m29qxt", statement.AskCodeLife, false},
		"another was never made": {"k7m29qxv", 0, false},
	} {
		if got, open := dep.state.SudoRequest(c.code, dep.now.Add(c.after)); open != c.open || (open && got != want) {
			t.Errorf("%s: %+v %v", sentence, got, open)
		}
	}
	again := dep.fromSnapshot()
	if got, open := again.SudoRequest("k7m29qxt", dep.now); !open || got != want || again.Digest() != dep.state.Digest() {
		t.Errorf("a snapshot says %+v %v", got, open)
	}
	dep.now = dep.now.Add(statement.AskCodeLife)
	dep.accept(dep.signReport("db1", commandRequestReport("00000000", "alice")))
	if all := dep.state.SudoRequests(); len(all) != 1 || all[0].Code != "00000000" {
		t.Errorf("held: %+v", all)
	}
}

// A compromised host that learned a code must not lead its person to another request.
func TestHostCannotTakeOverAnotherHostsCodeForRequestingSudo(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signReport("db1", commandRequestReport("k7m29qxt", "alice")))
	dep.accept(dep.signReport("web1", commandRequestReport("k7m29qxt", "alice")))
	if got, open := dep.state.SudoRequest("k7m29qxt", dep.now); !open || got.Host != "db1" {
		t.Errorf("%+v", got)
	}
}

func TestCodesForRequestingSudoAreLimitedPerHost(t *testing.T) {
	dep := newFourBrokers(t)
	for n := range maxSudoRequestsPerHost + 5 {
		dep.accept(dep.signReport("db1", commandRequestReport(requestCode(n), "alice")))
	}
	dep.accept(dep.signReport("web1", commandRequestReport("k7m29qxt", "alice")))
	if n := len(dep.state.SudoRequests()); n != maxSudoRequestsPerHost+1 {
		t.Errorf("%d held", n)
	}
	if _, open := dep.state.SudoRequest("k7m29qxt", dep.now); !open {
		t.Error("one host keeps another's out")
	}
}

func TestCodesForRequestingSudoAreLimitedInTotal(t *testing.T) {
	dep := newFourBrokers(t)
	for n := range maxSudoRequests {
		code := requestCode(n)
		dep.state.sudoRequests[code] = SudoRequest{Code: code, Host: statement.HostName(fmt.Sprintf("h%d", n)), At: dep.now}
	}
	dep.accept(dep.signReport("db1", commandRequestReport("k7m29qxt", "alice")))
	if _, open := dep.state.SudoRequest("k7m29qxt", dep.now); open || len(dep.state.sudoRequests) != maxSudoRequests {
		t.Errorf("%d held", len(dep.state.sudoRequests))
	}
}

// The report waited on a host that was cut off.
func TestLateHostReportCreatesNoCodeForRequestingSudo(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signReport("db1", commandRequestReport("k7m29qxt", "alice"))
	dep.now = dep.now.Add(statement.AskCodeLife)
	dep.accept(p)
	if len(dep.state.SudoRequests()) != 0 {
		t.Errorf("%+v", dep.state.SudoRequests())
	}
}
