//go:build root

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest"
)

// unitEnds replaces systemd-run with a script that writes prints as the unit's output and exits with code.
func (h *testHost) unitEnds(unit, prints, code string) {
	h.tool("systemd-run", "printf '"+prints+"' >>"+runDir+"/"+unit+".out; exit "+code)
}

// The agent starts grants if doctor has no findings, so a doctor that failed must not look like that.
func TestFailedDoctorRunIsNotTreatedAsNoFindings(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	const none, one = `{"findings":[]}`, `{"findings":[{"id":"linger"}]}`
	for _, c := range []struct {
		prints, code string
		findings     int
		says         string
	}{
		{none, "0", 0, ""},
		{one, "1", 1, ""},
		{none, "2", 0, "exit status 2"},
		{"", "1", 0, "exit status 1"},
		{"", "0", 0, "cannot parse"},
		{one[:20], "1", 0, "cannot parse"},
	} {
		h.unitEnds("pim-hostd-holes", c.prints, c.code)
		found, err := checks(new(hosttest.FakeClock).Boot).Access(t.Context())
		h.want(err, c.says)
		if len(found) != c.findings {
			t.Errorf("%+v: got %+v", c, found)
		}
	}
	if calls := h.calls(); strings.Contains(calls, "systemctl stop") {
		t.Errorf("a unit that does not exist was stopped:\n%s", calls)
	}
	h.write("/run/systemd/transient/pim-hostd-holes.service", "")
	h.block(platform.Programs.SystemdRun)
	_, err := checks(new(hosttest.FakeClock).Boot).Access(t.Context())
	h.want(err, "permission denied")
	if calls := h.calls(); !strings.Contains(calls, "systemctl stop pim-hostd-holes.service") {
		t.Errorf("the run of an earlier agent was not stopped:\n%s", calls)
	}
}

func TestPackageFilesAreVerifiedOncePerHour(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.tool("systemd-run", `case "$*" in *--no-package*) id='{"id":"linger"}' ;; esac; `+
		`echo "{\"findings\":[$id]}" >>`+runDir+"/pim-hostd-doctor.out")
	var clock hosttest.FakeClock
	rest := checks(clock.Boot).Rest
	for i, compares := range []bool{true, false, true, false} { // the first check of each hour
		found, err := rest(t.Context())
		h.must(err)
		if (len(found) == 0) != compares {
			t.Errorf("check %d: want a comparison: %v", i, compares)
		}
		clock.Pass(30 * time.Minute)
	}
}

func TestAccountCreationFailsIfItsSystemdUnitFailsOrPrintsAnything(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	order := func() error {
		return ownAccounts{accounts.Machine}.Make(t.Context(), accounts.Order{Account: "alice"})
	}
	for _, c := range []struct{ prints, code, says string }{
		{"", "0", ""}, {"the name is taken", "0", "the name is taken"}, {"", "1", "exit status 1"},
		{"half a sentence", "1", "exit status 1"},
	} {
		h.unitEnds(accountUnit, c.prints, c.code)
		h.want(order(), c.says)
	}
	h.unitEnds(accountUnit, "", "0")
	h.block(accountOrderFile)
	h.want(order(), accountOrderFile)
}

func TestMakeAccountCommandRunsOnlyWithARequestFileFromTheAgent(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.want(makeAccount(t.Context()), "no such file")
	h.write(accountOrderFile, `{"account":"alice","unknown":1}`)
	h.want(makeAccount(t.Context()), "only the agent runs")
	h.write(accountOrderFile, `{"account":"alice","owners":[]}`)
	h.want(makeAccount(t.Context()), "")
	if printed := h.output(); !strings.HasPrefix(printed, "cannot create the account") {
		t.Errorf("got %q", printed)
	}
}

// Nothing would refuse a login to the new account on a host that has stopped enforcing meanwhile.
func TestNewAccountDoesNotInheritAnEarlierOwnersSSHKeys(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	const keys = configfiles.OwnKeysDir + "/alice"
	h.write(accountOrderFile, `{"account":"alice","owners":[]}`)
	h.write("/etc/passwd", fmt.Sprintf("alice:x:%d:0:made by pim-ssh:/:/bin/sh\n", accounts.MinUID))
	h.write("/etc/shadow", "alice:*:1::::::\n")
	h.write(keys, "an earlier owner's key\n")
	h.tool("chage", "exit 1")
	h.want(makeAccount(t.Context()), "chage --expiredate")

	h.setEnforcing(true)
	h.want(makeAccount(t.Context()), "")
	if got, err := os.ReadFile(keys); string(got) != configfiles.NoKeys {
		t.Errorf("the account has the keys %q, %v", got, err)
	}
	h.block(keys)
	h.want(makeAccount(t.Context()), keys)
}
