package inprocess

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// everyReader returns the arguments for each command that reads the audit log.
func everyReader(t *testing.T, grant broker.GrantID) [][]string {
	return [][]string{
		{"audit", "verify"},
		{"audit", "grants", "--since", "1d"},
		{"audit", "grants", "--since", "1d", "--no-index"},
		{"audit", "list"},
		{"audit", "list", "--since", "1d"},
		{"audit", "export", "--since", "1d"},
		{"audit", "show", string(grant)},
		{"audit", "play", "--since", "1d", "--list"},
		{"audit", "evidence", "--since", "1d", "--no-index", "--out", filepath.Join(t.TempDir(), "day")},
		{"audit", "report", "--out", filepath.Join(t.TempDir(), "report.html")},
	}
}

// approve appends a request by the user and bob's approval, and returns the grant's ID.
func (b *auditLog) approve(person statement.Person) broker.GrantID {
	request := b.plainRequest(person)
	b.file(request)
	b.file(b.decision("bob", statement.Approve, request))
	return broker.StemOf(request.Hash()).Grant()
}

// withoutErin returns an honest log that has erin's grant, a longer forged log that omits it, and the ID of alice's
// grant, which is in both. Each log is valid on its own.
func (three *threeBrokers) withoutErin() (honest, padded *auditLog, alices broker.GrantID) {
	honest = three.newAuditLog()
	alices = honest.approve("alice")
	padded = honest.fork(len(honest.leaves))
	honest.approve("erin")
	for range 10 {
		padded.file(three.plainRequest("mallory")) // the broker refuses it, which adds an event
	}
	return honest, padded, alices
}

func (three *threeBrokers) publishAll(log *auditLog) {
	for name, dir := range three.dirs {
		log.publish(dir, three.logs[name])
	}
}

func TestOneBrokerOfThreeCannotHideGrantFromAudit(t *testing.T) {
	three := startThreeBrokers(t)
	honest, padded, grant := three.withoutErin()
	three.publishAll(honest)
	if out, stderr, code := three.user("frank").Run("audit", "grants", "--since", "1d"); code != 8 || !strings.Contains(out, "erin") {
		t.Fatalf("honest brokers: exit %d\n%s%s", code, out, stderr)
	}
	padded.publish(three.dirs["b2"], three.logs["b2"])
	for _, words := range everyReader(t, grant) {
		if out, stderr, code := three.user("frank").Run(words...); code != 1 || !strings.Contains(stderr, "rewritten") ||
			!strings.Contains(stderr, "b2") {
			t.Errorf("%v: exit %d\n%s%s", words, code, out, stderr)
		}
	}
}

func TestColludingBrokersCannotHideGrantSeenByEarlierAudit(t *testing.T) {
	three := startThreeBrokers(t)
	honest, padded, grant := three.withoutErin()
	three.publishAll(honest)
	frank := three.user("frank")
	if out, stderr, code := frank.Run("audit", "verify"); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	three.publishAll(padded)
	padded.publish(filepath.Join(three.dirs["b1"], "copy"), three.logs["b1"])
	for _, words := range append(everyReader(t, grant), []string{"audit", "grants", "--dir", filepath.Join(three.dirs["b1"], "copy")}) {
		if out, stderr, code := frank.Run(words...); code != 1 || !strings.Contains(stderr, "forked or rewritten") {
			t.Errorf("%v: exit %d\n%s%s", words, code, out, stderr)
		}
	}
}

// indexOf returns a handler for index queries that lists these event numbers, two per page.
func indexOf(events ...uint64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, _ := strconv.ParseUint(r.URL.Query().Get("from"), 10, 64)
		first, _ := slices.BinarySearch(events, from)
		writeJSON(w, api.Indexes{Indexes: events[first:min(first+2, len(events))]}, 200)
	}
}

func TestOneBrokersFalseSearchIndexCannotHideGrantFromAudit(t *testing.T) {
	three := startThreeBrokers(t)
	honest, _, _ := three.withoutErin()
	three.publishAll(honest)
	var all []uint64
	for index := range uint64(len(honest.leaves)) {
		all = append(all, index)
	}
	for liar := range three.dirs {
		for _, lie := range []http.HandlerFunc{indexOf(), indexOf(0, 1, all[len(all)-1])} {
			for name := range three.dirs {
				three.index[name] = indexOf(all...)
			}
			three.index[liar] = lie
			if out, stderr, code := three.user("frank").Run("audit", "grants", "--person", "erin"); code != 8 || !strings.Contains(out, "erin") {
				t.Errorf("%s's index omits the grant: exit %d\n%s%s", liar, code, out, stderr)
			}
		}
	}
}

func TestAuditVerdictsNameUnreachableBroker(t *testing.T) {
	three := startThreeBrokers(t)
	log := three.newAuditLog()
	three.publishAll(log)
	three.down["b2"] = true
	frank := three.user("frank")
	dir := t.TempDir()
	for i, words := range [][]string{
		{"audit", "verify"},
		{"audit", "grants"},
		{"audit", "play", "--since", "1d", "--list"},
		{"audit", "report", "--out", filepath.Join(dir, "report.html")},
		{"audit", "evidence", "--since", "1d", "--out"},
		{"audit", "evidence", "verify", filepath.Join(dir, "4-8"), "--deployment", three.chain.Deployment().String()},
	} {
		for flag, want := range map[string]int{"--json": 8, "--require-complete": 1} {
			line := slices.Clone(words)
			if line[len(line)-1] == "--out" {
				line = append(line, filepath.Join(dir, fmt.Sprint(i, "-", want)))
			}
			out, stderr, code := frank.Run(append(line, flag)...)
			says := strings.Contains(stderr, "broker b2 is not responding") && strings.Contains(out+stderr, "incomplete: ")
			if flag == "--json" {
				says = strings.Contains(out, `"verdict":{"state":"incomplete","reasons":[`) &&
					strings.Contains(out, `{"state":"incomplete","code":"broker-not-compared","broker":"b2",`)
			}
			if code != want || !says {
				t.Errorf("%v %s: exit %d\n%s%s", words, flag, code, out, stderr)
			}
		}
	}
}
