package alerts

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestAlertListShowsMostSevereAndNewestFirst(t *testing.T) {
	var shown strings.Builder
	env := &cli.Env{Now: time.Now, Term: term.New(&shown, &shown, term.Options{Columns: 80, WrapResults: 80})}
	alerts := make([]alert.Alert, 59)
	for i := range alerts {
		alerts[i] = alert.Alert{At: env.Clock(), Severity: policy.Warning, Text: fmt.Sprint("number ", i)}
	}
	alerts[0].Severity = policy.Critical
	alerts[58].Severity = policy.Info
	connection{Connection: &cli.Connection{Env: env}}.printMostUrgent(alerts)
	want := regexp.MustCompile(`^ID.*\n.*critical.*number 0\n.*number 57\n(.*warning.*\n){13}15 of 59 alerts.*\n$`)
	if !want.MatchString(shown.String()) {
		t.Error(&shown)
	}
}
