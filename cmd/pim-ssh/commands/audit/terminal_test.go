package audit

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// inBerlin returns an environment whose time zone is UTC+1, and the buffer that receives its output.
func inBerlin(options term.Options) (*cli.Env, *bytes.Buffer) {
	var out bytes.Buffer
	now := func() time.Time { return noon.In(time.FixedZone("CET", 3600)) }
	return &cli.Env{Term: term.New(&out, &out, options), Now: now}, &out
}

// checkShown checks that got contains each wanted text, ignoring spacing. If columns is not 0, no line may be wider.
func checkShown(t *testing.T, got string, columns int, want ...string) {
	t.Helper()
	for _, words := range want {
		if !strings.Contains(strings.Join(strings.Fields(got), " "), words) {
			t.Errorf("in %d columns, %q is missing from:\n%s", columns, words, got)
		}
	}
	for line := range strings.SplitSeq(got, "\n") {
		if columns > 0 && len([]rune(line)) > columns {
			t.Errorf("wider than %d columns: %s", columns, line)
		}
	}
}

func TestVerboseAuditGrantsShowsEveryColumnAtAnyTerminalWidth(t *testing.T) {
	until := statement.TimeOf(noon)
	grant := &summary.Access{ID: "g-k7q2", Kind: summary.ByGrant, Person: "alice", Role: "dba", Hosts: []statement.HostName{"db1"},
		Accounts: []statement.Account{"root"}, From: until - 3600, Until: until, Approvers: []statement.Person{"bob"},
		Ticket: "INC-42", Reason: "replica lag", State: string(broker.PhaseLapsed)}
	for columns, want := range map[int][]string{
		0:   {"g-k7q2 alice dba db1 root 2026-12-01T11:00:00Z 2026-12-01T12:00:00Z bob INC-42 replica lag lapsed"},
		200: {"g-k7q2 alice dba db1 root 12:00 CET 13:00 CET bob INC-42 replica lag - none - expired"},
		60:  {"g-k7q2", "alice", "dba", "db1", "root", "12:00 CET", "13:00 CET", "bob", "INC-42", "replica lag", "expired"},
	} {
		env, out := inBerlin(term.Options{Columns: columns, Verbose: true})
		printGrants(env, []reader.Grant{{Access: grant, Verdict: verdict.Of()}}, false)
		checkShown(t, out.String(), columns, want...)
	}
	env, _ := inBerlin(term.Options{})
	if as := grantCells(env, &summary.Access{ID: "e-1@db1", Kind: summary.ByBreakglass})[4]; as.Tone != term.Danger {
		t.Errorf("access as root is not marked: %+v", as)
	}
}

func TestAuditGrantsGivesEachGrantOneLineOnATerminal(t *testing.T) {
	grant := &summary.Access{ID: "g-k7q2", Kind: summary.ByGrant, Person: "alice", Role: "dba", Hosts: []statement.HostName{"db1"},
		From: statement.TimeOf(noon), Approvers: []statement.Person{"bob"}, Reason: strings.Repeat("replica lag ", 50), State: "lapsed", Logins: 2}
	env, out := inBerlin(term.Options{Columns: 80})
	printGrants(env, slices.Repeat([]reader.Grant{{Access: grant, Verdict: verdict.Of()}}, 3), false)
	checkShown(t, out.String(), 80, "g-k7q2 alice 13:00 CET dba db1 bob expired 2 logins")
	if lines := strings.Count(out.String(), "\n"); lines != 5 {
		t.Errorf("want a header, three grants and a hint:\n%s", out)
	}
}

func TestAuditListCommandShowsLocalTimesOnlyOnATerminal(t *testing.T) {
	for columns, want := range map[int]string{
		0:  "7 2026-12-01T12:00:00Z GrantLapsed r-k7q2 lapsed",
		80: "7 13:00 CET GrantLapsed r-k7q2 expired",
	} {
		env, out := inBerlin(term.Options{Columns: columns})
		list := listing{env: env}
		row := summary.Event{Index: 7, At: statement.TimeOf(noon), Kind: "GrantLapsed", Request: "r-k7q2", What: "lapsed"}
		if err := list.add(reader.Event{Index: 7}, row); err != nil {
			t.Fatal(err)
		}
		list.flush(reader.NoIndex)
		checkShown(t, out.String(), columns, want)
	}
}
