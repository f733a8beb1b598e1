//go:build lab

package lab

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// sickness is a row in the table of faults that a host can have. hostfaults_helpers_test.go has the checks for each
// row. For a user who uses up pids, memory or disk, see exhausted_test.go.
type sickness struct {
	name       string // the name in the manual
	conditions string // the faults for `lab break`, separated by spaces
	reboot     bool   // the host reboots with the faults in place
	brief      bool   // the host is repaired two seconds after users begin to log in

	finding string   // the cause that `host list` must give, even if grants work
	worse   []string // the checks that fail although the control passes
	better  []string // the checks that must pass even if the control fails
	quick   bool     // the row runs in `make test`
}

// These are the checks that are compared with the control host, under the names that the manual uses.
const (
	checkLogin      = "login"
	checkSudo       = "sudo"
	checkNewGrant   = "new grants"
	checkRecorded   = "recorded login"
	checkRevocation = "revocation"
	checkBreakglass = "break-glass"
)

var (
	withoutAgent  = []string{checkLogin, checkSudo, checkNewGrant, checkRecorded, checkRevocation}
	withoutBroker = []string{checkNewGrant, checkRevocation}
)

// sicknesses lists the slowest rows first, so that they run at the same time as the others.
var sicknesses = []sickness{
	{name: "NSS hangs", conditions: "nss:hung", finding: "name_service_hangs"},
	{name: "/run hangs", conditions: "/run:hung", finding: "silent", worse: []string{checkSudo}},
	{name: "systemd hangs", conditions: "systemd:stalled", finding: "grant_not_opened", better: []string{checkRevocation}},
	{name: "/var hangs", conditions: "/var:hung", finding: "disk_hung", worse: []string{checkBreakglass}},
	{name: "The agent hangs", conditions: "agent:stalled", finding: "silent", worse: withoutAgent},
	{name: "The agent cannot start", conditions: "agent:killed", finding: "silent", worse: withoutAgent},
	{name: "The uplink hangs", conditions: "uplink:stalled"},
	{name: "The uplink cannot start", conditions: "uplink:killed", finding: "silent", worse: withoutBroker},
	{name: "No free pids", conditions: "pids:0", quick: true},
	{name: "Five free pids", conditions: "pids:5", finding: "pids_exhausted", worse: []string{checkBreakglass}},
	{name: "No free file descriptors", conditions: "fds:0", finding: "files_exhausted", worse: []string{checkSudo}},
	{name: "The agent has no free file descriptors", conditions: "agent:no-fds", finding: "files_exhausted",
		worse: withoutAgent},
	{name: "Little free memory", conditions: "memory:48"},
	{name: "logind hangs", conditions: "logind:stalled"},
	{name: "logind is stopped", conditions: "logind:stopped"},
	{name: "D-Bus hangs", conditions: "dbus:stalled"},
	{name: "D-Bus is stopped", conditions: "dbus:stopped"},
	{name: "DNS hangs", conditions: "dns:hung"},
	{name: "DNS hangs, after a reboot", conditions: "dns:hung", reboot: true, finding: "silent", worse: withoutBroker},
	{name: "The agent pauses for two seconds", conditions: "agent:stalled", brief: true},

	{name: "/ is full", conditions: "/:full"},
	{name: "/ has no free inodes", conditions: "/:no-inodes"},
	{name: "/ is read-only", conditions: "/:read-only"},
	{name: "/ hangs", conditions: "/:hung"},
	{name: "/tmp is full", conditions: "/tmp:full"},
	{name: "/tmp has no free inodes", conditions: "/tmp:no-inodes"},
	{name: "/tmp is read-only", conditions: "/tmp:read-only"},
	{name: "/tmp hangs", conditions: "/tmp:hung"},
	{name: "/run is full", conditions: "/run:full", finding: "disk_full", quick: true},
	{name: "/run has no free inodes", conditions: "/run:no-inodes", finding: "disk_full"},
	{name: "/run is read-only", conditions: "/run:read-only", finding: "grant_not_opened",
		worse: []string{checkNewGrant}},
	{name: "/var is full", conditions: "/var:full", finding: "disk_full"},
	{name: "/var has no free inodes", conditions: "/var:no-inodes", finding: "disk_full"},
	{name: "/var is read-only", conditions: "/var:read-only", finding: "disk_unwritable"},
	{name: "/tmp is read-only, after a reboot", conditions: "/tmp:read-only", reboot: true, quick: true},
	{name: "Every disk is full, after a reboot", conditions: "/:full /tmp:full /var:full", reboot: true},
	{name: "No disk has free inodes, after a reboot", conditions: "/:no-inodes /tmp:no-inodes /var:no-inodes",
		reboot: true},
	{name: "Every disk is read-only, after a reboot", conditions: "/:read-only /tmp:read-only /var:read-only",
		reboot: true},
}

var worseRow = regexp.MustCompile(`(?m)^\| ([^|]+) \| ([^|]+) \| [^|]+ \|$`)

func TestManualListsFaultsWhereHostDoesWorseThanWithoutPimSSH(t *testing.T) {
	parallel(t)
	_, section, _ := strings.Cut(string(read(t, "../doc/operate/troubleshooting.md")), "| Condition | What fails | Why |\n")
	section, _, _ = strings.Cut(section, "\n\n")
	listed := map[string][]string{}
	expected := map[string][]string{}
	for _, row := range worseRow.FindAllStringSubmatch(section, -1) {
		listed[row[1]] = slices.Sorted(strings.SplitSeq(row[2], ", "))
	}
	for _, s := range sicknesses {
		if s.worse != nil {
			expected[s.name] = slices.Sorted(slices.Values(s.worse))
		}
	}
	if diff := cmp.Diff(expected, listed); diff != "" {
		t.Errorf("operate/troubleshooting.md differs from the table (-table +manual):\n%s", diff)
	}
}
