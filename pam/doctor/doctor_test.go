package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/finding"
)

func TestDoctorReportsExpiringOrExpiredPolicy(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	expires := chain.Current().Expires.Std()
	for before, want := range map[time.Duration]string{15 * 24 * time.Hour: "",
		13 * 24 * time.Hour: "policy_expires_soon", 0: "policy_expired", -time.Hour: "policy_expired"} {
		got := checkPolicyExpiry(t.Context(), HostState{Chain: chain, Now: func() time.Time {
			return expires.Add(-before)
		}})
		if (want == "" && len(got) == 0) || (len(got) == 1 && string(got[0].ID) == want) {
			continue
		}
		t.Errorf("%v before: %+v, want %q", before, got, want)
	}
	if got := checkPolicyExpiry(t.Context(), HostState{Unread: errors.New("not enrolled"), Now: time.Now}); got != nil {
		t.Errorf("%+v", got)
	}
}

func TestDoctorReportsPAMStackThatAllowsLoginWithoutGrant(t *testing.T) {
	for says, want := range map[error]int{nil: 1, errors.New("permission denied"): 0} {
		p := HostState{Account: func(string, string) error { return says }}
		if got := p.checkPAM("login", "postgres"); len(got) != want {
			t.Errorf("%v: %+v", says, got)
		}
	}
}

func TestControlCharactersAreRemovedFromToolOutput(t *testing.T) {
	for output, want := range map[string]string{"a\nb\x1b[2J": "a b [2J", "\xff": "?", "a\x7fb": "a b",
		" plain ": " plain "} {
		if got := oneLine(output); got != want {
			t.Errorf("%q: %q, want %q", output, got, want)
		}
	}
}

// The finding names the line of host.yaml.
func TestDoctorReportsInvalidHostYAMLWithLineNumber(t *testing.T) {
	p := HostState{Unread: errors.New("not enrolled"), Now: time.Now,
		Settings: errors.New("/etc/pim-ssh/host.yaml:3:5: unknown field")}
	got := CheckEnforcement(t.Context(), p).Findings
	if len(got) != 2 || got[0].Kind != finding.Unread || !strings.Contains(got[0].What, "host.yaml:3:5: unknown field") {
		t.Errorf("%+v", got)
	}
}
