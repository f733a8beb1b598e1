//go:build lab

package lab

import (
	"encoding/json"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// bypass is a way to bypass pim-ssh, read from a file in testdata/holes. finds is the id of doctor's finding, and says
// lists text in it. The shell snippet setup creates the bypass, and back undoes whatever bypassCleanup does not.
type bypass struct {
	name, finds string
	says        []string
	setup, back string
}

// bypassFunctions defines shell functions for the scripts in testdata/holes. `keep FILE…` saves files for the cleanup to
// restore, and `new FILE…` marks files for it to delete. `freeze` pauses the agent, so that it cannot undo the bypass. $A
// is an account that requires a grant.
const bypassFunctions = `set -e
new() { printf '%s\n' "$@" >>/root/hole.new; }
keep() { for f; do k="/root/hole/$(echo "$f" | tr / %)"; if [ -e "$k" ]; then :; elif [ -e "$f" ]; then cp -a "$f" "$k"; else new "$f"; fi; done; }
freeze() { systemctl kill -s STOP pim-hostd.service || ! systemctl is-active -q pim-hostd.service; }
[ -e /root/hole.account ] ||
	ls /var/lib/pim-ssh/enforcing | grep -vxe root -e breakglass | head -n 1 >/root/hole.account
A=$(cat /root/hole.account)
mkdir -p /root/hole
`

const bypassCleanup = "\n" + noOtherUnit + `
for f in /root/hole/*; do [ ! -e "$f" ] || cp -a "$f" "$(basename "$f" | tr % /)"; done
[ ! -e /root/hole.new ] || xargs rm -rf </root/hole.new
rm -rf /root/hole /root/hole.new /root/hole.account
systemctl kill -s CONT pim-hostd.service || true
`

func (s *hostLab) setUpBypass(t testing.TB, host string, h bypass, then string) labtest.Result {
	t.Helper()
	return s.root(t, host, bypassFunctions+"{ "+h.setup+"\n} >&2\n"+then)
}

func (s *hostLab) removeBypass(t testing.TB, host string, h bypass) {
	t.Helper()
	s.root(t, host, bypassFunctions+h.back+bypassCleanup).Want(t, 0)
}

// doctorResult is the output of pim-hostd doctor -o json.
type doctorResult struct {
	Mode, Version string
	Policy        uint64
	Findings      []finding
}

type finding struct{ ID, Where, What, Next string }

func parseDoctor(t testing.TB, r labtest.Result) doctorResult {
	t.Helper()
	var e doctorResult
	if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
		t.Fatalf("doctor: %v\n%s%s", err, r.Out, r.Err)
	}
	if want := min(1, len(e.Findings)); r.Code != want {
		t.Errorf("exit code %d, want %d", r.Code, want)
	}
	for _, f := range e.Findings {
		if f.ID == "" || f.Where == "" || f.What == "" || f.Next == "" {
			t.Errorf("a finding that does not say everything: %+v", f)
		}
	}
	return e
}
