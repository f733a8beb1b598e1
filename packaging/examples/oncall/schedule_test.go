package main

import (
	"bytes"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/pagerdutytest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newPagerDuty starts a mock PagerDuty, and returns a client for it. In the escalation policy P1, alice is on call at
// level 1 until end, and erin is permanently on call at level 2. Both are on the third page of results.
func newPagerDuty(t *testing.T, end time.Time) (*pagerDuty, *pagerdutytest.Mock) {
	mock := &pagerdutytest.Mock{OnCalls: append(pagerdutytest.Crowd("P1"), []pagerdutytest.OnCall{
		{Email: "alice@corp.example", Policy: "P1", Level: 1, End: end},
		{Email: "erin@corp.example", Policy: "P1", Level: 2},
		{Email: "erin@corp.example", Policy: "P2", Level: 1},
		{Email: "erin@other.example", Policy: "P1", Level: 1},
		{Email: "Erin@corp.example", Policy: "P1", Level: 1},
	}...)}
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte(pagerdutytest.Token+"\n"), 0o600))
	users := map[string]string{"alice@corp.example": "alice", "erin@corp.example": "erin"}
	return &pagerDuty{URL: server.URL, TokenFile: token, Users: users}, mock
}

func TestPagerDutyShiftsAreFilteredByEscalationPolicyLevelAndEmail(t *testing.T) {
	end := time.Now().Add(time.Hour).Truncate(time.Second)
	p, _ := newPagerDuty(t, end)
	got, err := p.schedule("P1", []int{1}).read(t.Context())
	got = slices.DeleteFunc(got, func(s shift) bool { return s == shift{unmappedEmail: s.unmappedEmail} })
	if len(got) != 1 || got[0].user != "alice" || !got[0].end.Equal(end) || got[0].isOpenEnded {
		t.Errorf("level 1: %v, %v", got, err)
	}
	got, err = p.schedule("P1", []int{2}).read(t.Context())
	if len(got) != 1 || got[0] != (shift{user: "erin", isOpenEnded: true}) {
		t.Errorf("level 2: %v, %v", got, err)
	}
}

func TestPagerDutyErrorsGiveNoShifts(t *testing.T) {
	p, mock := newPagerDuty(t, time.Time{})
	p.Users["user0@corp.example"] = "bob" // on the first page
	mock.ResetSeconds = 300
	wantError := func() {
		t.Helper()
		if got, err := p.schedule("P1", []int{1}).read(t.Context()); got != nil || err == nil {
			t.Errorf("status %d: %v, %v", mock.LastPageStatus.Load(), got, err)
		}
	}
	for _, status := range []int32{400, 401, 403, 500, 429} {
		mock.LastPageStatus.Store(status)
		wantError()
	}
	calls := mock.Calls.Load()
	wantError()
	if mock.Calls.Load() != calls {
		t.Error("it asked again before the rate limit was reset")
	}
	for _, body := range []string{"", "<html>", "{}", `{"oncalls":[],"more":true}`, `{"oncalls":[{"end":""}]}`} {
		if _, err := parsePage(strings.NewReader(body)); err == nil {
			t.Errorf("accepted %q", body)
		}
	}
}

func TestOnCallShiftsAreReadFromTheOutputOfAnExternalCommand(t *testing.T) {
	run := func(script string) ([]shift, error) {
		return commandSchedule([]string{"sh", "-c", script}).read(t.Context())
	}
	got, err := run("echo alice; echo; echo zoe@corp 2027-01-31T09:00:00+01:00")
	if len(got) != 2 || !got[0].isOpenEnded || got[1].isOpenEnded || got[1].end.UTC().Hour() != 8 {
		t.Errorf("got %v, %v", got, err)
	}
	for _, script := range []string{"echo alice; exit 1", "echo alice; echo bob is away", "echo alice 2027-01-31T09:00:00"} {
		if got, err := run(script); got != nil || err == nil {
			t.Errorf("%s: %v, %v", script, got, err)
		}
	}
}

func TestOnCallBotRejectsInvalidConfig(t *testing.T) {
	for _, text := range []string{
		`{}`,
		`{"roles":{"root":{}}}`,
		`{"roles":{"root":{"command":["true"],"level":1}}}`,
		`{"roles":{"root":{"command":["true"],"escalation_policy":"P1"}}}`,
		`{"roles":{"root":{"escalation_policy":"P1","levels":[1]}}}`,
		`{"roles":{"root":{"escalation_policy":"P1"}},"pagerduty":{}}`,
	} {
		if _, err := parseConfig([]byte(text)); err == nil {
			t.Errorf("accepted %s", text)
		}
	}
}

func FuzzParsers(f *testing.F) {
	f.Add([]byte("alice 2027-01-31T09:00:00Z\nbob\n"))
	f.Add([]byte(`{"oncalls":[{"end":null}],"more":true}`))
	f.Add([]byte(`{"id":"r-a","person":"alice","duration":60}`))
	f.Add([]byte(`{"roles":{"root":{"command":["true"]}}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		parseConfig(data)
		parseInbox(data)
		parsePage(bytes.NewReader(data))
		if shifts, err := parseShifts(string(data)); err != nil && shifts != nil {
			t.Error("an invalid schedule has shifts")
		}
	})
}
