package inprocess

import (
	"net/http"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// Every broker serves these routes, so one that claims otherwise is hiding the answer.
func TestCommandsReportABrokerThatDeniesHavingARoute(t *testing.T) {
	for _, c := range []struct {
		route string
		user  statement.Person
		line  string
	}{
		{"/v1/early-ends", "alice", "status"},
		{"/v1/early-ends", "alice", "show ID"},
		{"/v1/early-ends", "bob", "revoke ID --wait 3s"},
		{"/v1/past-requests", "alice", "status --history"},
		{"/v1/entries", "frank", "inbox"},
		{"/v1/blocked-keys", "dave", "inbox"},
		{"/v1/host-states", "frank", "host list"},
	} {
		t.Run(c.route+" "+c.line, func(t *testing.T) {
			t.Parallel()
			o := startLyingBroker(t, false)
			o.showRevoked()
			o.breakglassSessions = []api.EntryView{}
			o.deniedRoute = c.route
			stdout, stderr, code := o.user(c.user).Run(strings.Fields(strings.Replace(c.line, "ID", o.id, 1))...)
			if text := strings.Join(strings.Fields(stdout+stderr), " "); !strings.Contains(text, "no such route") {
				t.Errorf("exit %d\n%s%s", code, stdout, stderr)
			}
		})
	}
}

func TestAuditIsIncompleteIfBrokersDenyHavingHostStates(t *testing.T) {
	t.Parallel()
	three := startThreeBrokers(t)
	log := three.newAuditLog()
	log.approve("alice")
	three.publishAll(log)
	for route, isIncomplete := range map[string]bool{"": false, "host-states": true} {
		three.deniedRoute = route
		stdout, stderr, code := three.user("frank").Run("audit", "grants", "--since", "1d", "--json")
		if strings.Contains(stdout+stderr, "is not known to be connected to a broker") != isIncomplete {
			t.Errorf("brokers deny %q: exit %d\n%s%s", route, code, stdout, stderr)
		}
	}
}

// A broker can refuse any one lookup in its index, in the hope that the auditor concludes that there is no such grant,
// and so has no reports to check.
func TestAuditShowIsNotVerifiedIfABrokerDeniesHavingAnIndex(t *testing.T) {
	t.Parallel()
	three := startThreeBrokers(t)
	log := three.newAuditLog()
	grant := log.approve("alice")
	three.publishAll(log)
	var all []uint64
	for index := range uint64(len(log.leaves)) {
		all = append(all, index)
	}
	for name := range three.dirs {
		three.index[name] = indexOf(all...)
	}

	frank := three.user("frank")
	for denied, lookups := 0, 1; denied <= lookups; denied++ { // in the first round, the broker is honest
		lookups = 0
		three.index["b1"] = func(w http.ResponseWriter, r *http.Request) {
			if lookups++; lookups == denied {
				denyRoute(w)
			} else {
				indexOf(all...)(w, r)
			}
		}
		// The grant is still active, so an honest verdict is "incomplete".
		if stdout, stderr, code := frank.Run("audit", "show", string(grant)); code == 0 {
			t.Errorf("lookup %d is denied: exit %d\n%s%s", denied, code, stdout, stderr)
		}
	}
}
