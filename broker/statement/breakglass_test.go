package statement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func custodian(name string) string {
	return statement.ItemCustodian + name + ": " + signtest.Public(signtest.Ed25519(name)).Fingerprint()
}

func breakglassReport(change func(*statement.Report)) statement.Report {
	return report(statement.HostEntered, func(r *statement.Report) {
		r.Service = "sshd"
		r.Account = "breakglass"
		r.Session = "e-1"
		r.Items = []string{custodian("c1"), custodian("c2")}
		change(r)
	})
}

// byService returns an edit that sets the service, account and items of a break-glass report.
func byService(service string, account statement.Account, items ...string) func(*statement.Report) {
	return func(r *statement.Report) {
		r.Service = service
		r.Account = account
		r.Items = items
	}
}

// changeSecondItem returns an edit that changes the item of the second custodian in a break-glass report.
func changeSecondItem(change func(item string) string) func(*statement.Report) {
	return func(r *statement.Report) { r.Items[1] = change(r.Items[1]) }
}

func exitReport(items ...string) statement.Report {
	return breakglassReport(func(r *statement.Report) {
		r.What = statement.HostLeft
		r.Items = items
	})
}

func TestBreakGlassReportsWithInvalidFieldsAreRefused(t *testing.T) {
	recording := fmt.Sprint(statement.ItemRecording, "/var/log/a: b/00/01: ", statement.HashOf(nil))
	many := make([]string, statement.MaxEntered+1)
	for i := range many {
		many[i] = fmt.Sprint(statement.ItemMissing, i)
	}
	endOfAGap := exitReport()
	endOfAGap.Service = "pim-hostd"
	endOfAGap.Account = ""
	ofAGrant := report(statement.SessionOpened, byService("sshd", "postgres", custodian("c1")))
	spaced := func(item string) string { return strings.Replace(item, "c2", "c2 c3", 1) }
	for name, c := range map[string]struct {
		report statement.Report
		want   string // "": valid
	}{
		"two custodians":                 {breakglassReport(func(*statement.Report) {}), ""},
		"one, on a host that let one in": {breakglassReport(func(r *statement.Report) { r.Items = r.Items[:1] }), ""},
		"keys that nobody knows any more": {breakglassReport(byService("sshd", "breakglass",
			"missing: the keys: the disk was full")), ""},
		"root at the console":         {breakglassReport(byService("login", "root", "tty: ttyS0")), ""},
		"a gap":                       {breakglassReport(byService("pim-hostd", "", "missing: e-1 to e-3")), ""},
		"a gap that names custodians": {breakglassReport(byService("pim-hostd", "", custodian("c1"))), "must start with one of"},
		"an entry by nothing":         {breakglassReport(func(r *statement.Report) { r.Items = nil }), "but 1 to 20 are required"},
		"more than anybody reads":     {breakglassReport(func(r *statement.Report) { r.Items = many }), "but 1 to 20 are required"},
		"an entry without a number":   {breakglassReport(func(r *statement.Report) { r.Session = "" }), "session"},
		"an entry numbered 0":         {breakglassReport(func(r *statement.Report) { r.Session = "e-0" }), "session"},
		"another session":             {breakglassReport(func(r *statement.Report) { r.Session = "s1" }), "session"},
		"an entry as somebody else": {breakglassReport(func(r *statement.Report) { r.Account = "alice" }),
			"as \"alice\""},
		"an entry as root by ssh": {breakglassReport(byService("sshd", "root", "tty: tty1")),
			"expected sshd as breakglass"},
		"an entry under a grant": {breakglassReport(func(r *statement.Report) { r.Grant = grantID }),
			"must not name a grant"},
		"an entry with a command": {breakglassReport(func(r *statement.Report) { r.Command = "id" }),
			"another kind of report"},
		"the same key twice": {breakglassReport(func(r *statement.Report) { r.Items[1] = r.Items[0] }),
			"twice"},
		"a custodian without a key": {breakglassReport(changeSecondItem(func(string) string {
			return "custodian: c2"
		})), "SHA256"},
		"a custodian with half a key": {breakglassReport(changeSecondItem(func(item string) string {
			return item[:40]
		})), "SHA256"},
		"a custodian whose name is a line": {breakglassReport(changeSecondItem(spaced)), "SHA256"},
		"a terminal beside a key": {breakglassReport(changeSecondItem(func(string) string { return "tty: tty1" })),
			"must start with one of"},
		"an end":                     {exitReport(), ""},
		"an end with recordings":     {exitReport(recording, "missing: 12 recordings"), ""},
		"a recording without a hash": {exitReport("recording: /var/log/x"), "hash"},
		"a recording of no file":     {exitReport(fmt.Sprint("recording: : ", statement.HashOf(nil))), "path"},
		"an end with custodians":     {exitReport(custodian("c1")), "must start with one of"},
		"the end of a gap":           {endOfAGap, "expected sshd as breakglass"},
		"a drill that passed":        {report(statement.HostDrilled, byService("pim-hostd", "")), ""},
		"a drill that failed": {report(statement.HostDrilled,
			byService("pim-hostd", "", "sudo: asked the agent")), ""},
		"a drill by somebody": {report(statement.HostDrilled, byService("pim-hostd", "root")),
			"no account or session"},
		"a custodian at a grant's session": {ofAGrant, "another kind of report"},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := statement.Sign(c.report, signtest.Ed25519("db1"))
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) {
					t.Fatalf("got %v, want %q", err, c.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := statement.Open(p); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestBreakGlassReportListsCustodianNamesAndFingerprints(t *testing.T) {
	want := []statement.Custodian{{Name: "c1", Fingerprint: signtest.Public(signtest.Ed25519("c1")).Fingerprint()},
		{Name: "c2", Fingerprint: signtest.Public(signtest.Ed25519("c2")).Fingerprint()}}
	if got := breakglassReport(func(*statement.Report) {}).Custodians(); !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
	if got := exitReport(custodian("c1")).Custodians(); got != nil {
		t.Errorf("%+v", got)
	}
}
