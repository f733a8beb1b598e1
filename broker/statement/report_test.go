package statement_test

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func report(what statement.ReportWhat, change func(*statement.Report)) statement.Report {
	r := statement.Report{Head: hostHead(statement.KindReport), Sequence: 1, What: what, Service: "pim-hostd",
		At: hostHead(statement.KindReport).Created}
	change(&r)
	return r
}

func commandRequest() *statement.CommandRequest {
	return &statement.CommandRequest{Code: "k7m29qxt", Role: "db-admin", As: "root", Duration: 3600}
}

func commandReport(change func(*statement.Report)) statement.Report {
	return report(statement.CommandRequested, func(r *statement.Report) {
		r.Account = "alice"
		r.Command = "/usr/bin/systemctl restart postgresql"
		r.Asked = commandRequest()
		change(r)
	})
}

func TestSudoConfirmationCodeIsDisplayedWithDash(t *testing.T) {
	if shown := statement.AskCode("k7m29qxt").Display(); shown != "k7m2-9qxt" {
		t.Error(shown)
	}
}

func TestSudoConfirmationCodeUsesAll40RandomBits(t *testing.T) {
	seen := map[statement.AskCode]bool{}
	for bit := range 40 {
		var random [5]byte
		random[bit/8] = 1 << (bit % 8)
		code := statement.NewAskCode(random)
		if _, err := statement.ParseAskCode(string(code)); err != nil || seen[code] {
			t.Errorf("bit %d: %s, %v", bit, code, err)
		}
		seen[code] = true
	}
}

func TestHostReportsWithInvalidFieldsForTheirKindAreRefused(t *testing.T) {
	full := make([]string, statement.MaxItems)
	for i := range full {
		full[i] = strings.Repeat(`"`, statement.MaxItem)
	}
	for name, c := range map[string]struct {
		report statement.Report
		want   string // "": valid
	}{
		"an end": {report(statement.GrantEnded, func(r *statement.Report) {
			r.Grant = grantID
			r.Sessions = 2
			r.Processes = 7
		}), ""},
		"an end of nothing that ran": {report(statement.GrantEnded, func(r *statement.Report) {
			r.Grant = grantID
			r.Why = "lapsed"
		}), ""},
		"an end of no grant": {report(statement.GrantEnded, func(r *statement.Report) { r.Sessions = 1 }),
			"requires a grant"},
		"an end of less than nothing": {report(statement.GrantEnded, func(r *statement.Report) {
			r.Grant = grantID
			r.Processes = -1
		}), "between 0 and"},
		"an end with items": {report(statement.GrantEnded, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = []string{"a"}
		}), "another kind of report"},
		"a command": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Account = "alice"
			r.Command = "/usr/bin/id"
		}), ""},
		"a command of two lines": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Account = "alice"
			r.Command = "a\nb"
		}), "command"},
		"a command too long": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Account = "alice"
			r.Command = strings.Repeat("x", 2049)
		}), "command"},
		"no command": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Account = "alice"
		}), "requires an account and a command"},
		"a command of nobody": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Command = "id"
		}), "requires an account and a command"},
		"a sum of nothing": {report(statement.ReportsSummed, func(*statement.Report) {}), "must cover 1 to"},
		"a sum of more runs than reports": {report(statement.ReportsSummed, func(r *statement.Report) {
			r.Sum = &statement.Sum{Reports: 2, Logins: 1, Runs: 2, From: r.At}
		}), "logins and runs must not add up to more"},
		"a sum in another report": {report(statement.SessionOpened, func(r *statement.Report) {
			r.Sum = &statement.Sum{Reports: 1, From: r.At}
		}), "has fields that belong to another kind of report"},
		"the most residue there is": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = full
		}), ""},
		"residue of nothing": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
		}), "requires a grant and items"},
		"residue with an escape": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = []string{"file: \x1b[2J"}
		}), "items"},
		"residue that is not UTF-8": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = []string{"file: \xff"}
		}), "items"},
		"residue with an empty item": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = []string{""}
		}), "items"},
		"too many items": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = append(full, "x")
		}), "at most 100"},
		"an item too long": {report(statement.ResidueFound, func(r *statement.Report) {
			r.Grant = grantID
			r.Items = []string{strings.Repeat("x", 301)}
		}), "items"},
		"a host that is ready": {report(statement.HostReady, func(r *statement.Report) {
			r.Mode = statement.Enforcing
			r.Version = "0.6.0-rc1+g1"
		}), ""},
		"a host that watches": {report(statement.HostReady, func(r *statement.Report) {
			r.Mode = statement.Observing
			r.Version = "devel"
			r.Items = full
		}), ""},
		"a host of no mode": {report(statement.HostReady, func(r *statement.Report) { r.Version = "1" }),
			"mode"},
		"a host of no version": {report(statement.HostReady, func(r *statement.Report) {
			r.Mode = statement.Enforcing
		}), "version"},
		"a version with a space": {report(statement.HostReady, func(r *statement.Report) {
			r.Mode = statement.Enforcing
			r.Version = "1 2"
		}), "version"},
		"no standing privileges": {report(statement.HostPrivileges, func(*statement.Report) {}), ""},
		"standing privileges": {report(statement.HostPrivileges, func(r *statement.Report) {
			r.Items = full
		}), ""},
		"standing privileges with a mode": {report(statement.HostPrivileges, func(r *statement.Report) {
			r.Mode = statement.Enforcing
		}), "another kind of report"},
		"a command request": {commandReport(func(*statement.Report) {}), ""},
		"a command request of nobody": {commandReport(func(r *statement.Report) { r.Account = "" }),
			"requires an account"},
		"a command request for no command": {commandReport(func(r *statement.Report) { r.Command = "" }),
			"requires an account"},
		"a command request for nothing": {commandReport(func(r *statement.Report) { r.Asked = nil }),
			"requires an account"},
		"a command request under a grant": {commandReport(func(r *statement.Report) { r.Grant = grantID }),
			"must not name a grant"},
		"a command request with an escape": {commandReport(func(r *statement.Report) {
			r.Command = "/usr/bin/id \x1b[2K"
		}), "command"},
		"a command request for no role": {commandReport(func(r *statement.Report) { r.Asked.Role = "" }), "role"},
		"a command request for no time": {commandReport(func(r *statement.Report) { r.Asked.Duration = 0 }),
			"duration"},
		"a command request as nobody": {commandReport(func(r *statement.Report) { r.Asked.As = "ALL" }), "as"},
		"a code in capitals": {commandReport(func(r *statement.Report) { r.Asked.Code = "K7M29QXT" }),
			"code"},
		"a command with a request": {report(statement.CommandRan, func(r *statement.Report) {
			r.Grant = grantID
			r.Account = "alice"
			r.Command = "id"
			r.Asked = commandRequest()
		}), "another kind of report"},
		"a session with items": {report(statement.SessionOpened, func(r *statement.Report) { r.Items = full }),
			"another kind of report"},
		"a host's new keys": {report(statement.HostKeysChanged, func(r *statement.Report) {
			r.HostKeys = enrolment(t).HostKeys
		}), ""},
		"a host without keys": {report(statement.HostKeysChanged, func(*statement.Report) {}), "host_keys"},
		"a host's new keys out of order": {report(statement.HostKeysChanged, func(r *statement.Report) {
			r.HostKeys = []statement.Key{enrolment(t).HostKeys[1], enrolment(t).HostKeys[0]}
		}), "order"},
		"a session with host keys": {report(statement.SessionOpened, func(r *statement.Report) {
			r.HostKeys = enrolment(t).HostKeys
		}), "another kind of report"},
		"a refusal with a command": {report(statement.SessionRefused, func(r *statement.Report) { r.Command = "id" }),
			"another kind of report"},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := statement.Sign(c.report, signtest.Ed25519("db1"))
			switch {
			case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
				t.Fatalf("got %v, want %q", err, c.want)
			case c.want == "" && err != nil:
				t.Fatal(err)
			case c.want == "":
				if _, err := statement.Open(p); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
