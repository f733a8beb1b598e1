package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/client/hoststore"
)

// costs holds the CPU times of commands in milliseconds, keyed by metric.
type costs map[string][]float64

// commandUsers are a requester and an approver. Unless isSetUp is true, their saved host lists are deleted before each
// command.
type commandUsers struct {
	alice, bob *cliUser
	isSetUp    bool
}

// spend runs a program, and returns its output and its CPU time in milliseconds, including that of its children.
func (d *cliUser) spend(program string, words ...string) (string, float64) {
	d.t.Helper()
	cmd := d.command(program, words...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s %v failed: %v\n%.2000s", program, words, err, out)
	}
	return string(out), milliseconds(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime())
}

// activate runs the commands that request, approve, use and return one grant, and adds the CPU time of each to spent.
func (u commandUsers) activate(spent costs, prefix string) {
	run := func(name string, d *cliUser, program string, words ...string) string {
		if !u.isSetUp {
			files, _ := filepath.Glob(filepath.Join(d.stateDir(), hoststore.File+"*"))
			for _, file := range files {
				os.Remove(file)
			}
		}
		out, ms := d.spend(program, words...)
		spent[prefix+name+"-ms"] = append(spent[prefix+name+"-ms"], ms)
		return out
	}
	pim := func(d *cliUser, words ...string) string { return run(words[0], d, d.cli, words...) }
	pim(u.alice, "roles")
	pim(u.alice, "explain", "db-admin@h000007")
	id := requestID.FindString(pim(u.alice, "request", "db-admin@h000007", "--why", "a benchmark run", "--no-wait"))
	pim(u.bob, "inbox")
	pim(u.bob, "approve", id, "--yes")
	pim(u.alice, "status")
	login := []string{u.alice.cli, "access", "ssh", "postgres@h000007", "-G"}
	if u.isSetUp {
		login = []string{"ssh", "-G", "-F", filepath.Join(u.alice.stateDir(), "ssh_config"), "postgres@h000007"}
	}
	if out := run("ssh", u.alice, login[0], login[1:]...); !strings.Contains(out, "hostname 127.1.0.7") {
		u.alice.t.Fatalf("ssh did not find the host:\n%s", out)
	}
	u.alice.mustRun(0, "cancel", "g"+id[1:], "--no-wait")
}

// BenchmarkLargeFleet runs the everyday commands among 100 000 hosts, in turn with a fleet of ten hosts.
func BenchmarkLargeFleet(b *testing.B) {
	const rounds = 9
	small := newRackCluster(b)
	large := newRackCluster(b)
	small.enrolRacks(0, 8) // beside db1 and web1
	large.enrolRacks(0, 100_000)
	spent := costs{}
	users := map[string]commandUsers{}
	for prefix, r := range map[string]*testCluster{"floor-": small, "": large} {
		users[prefix+"first-"] = commandUsers{r.joinedUser("alice"), r.joinedUser("bob"), false}
		users[prefix] = commandUsers{r.joinedUser("alice"), r.joinedUser("bob"), true}
		for _, d := range []*cliUser{users[prefix].alice, users[prefix].bob} {
			spent[prefix+"setup-s"] = []float64{d.timed("", "login", "--setup", "--no-sso").Seconds()}
		}
	}
	operators := map[string]*cliUser{"floor-": small.joinedUser("dave"), "": large.joinedUser("dave")}
	for range rounds {
		for prefix, u := range users {
			u.activate(spent, prefix)
		}
		for prefix, dave := range operators {
			for name, words := range map[string][]string{"list-ms": {"host", "list", "--label", "rack=r0"},
				"complete-ms": {"__complete", "request", "db-admin@h0"}} {
				spent[prefix+name] = append(spent[prefix+name], milliseconds(dave.timed("h000007", words...)))
			}
		}
	}
	for unit, all := range spent {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}
