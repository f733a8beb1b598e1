package policyfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// withRole returns a small policy whose one role has a line added.
func withRole(t *testing.T, line string) []byte {
	return append(content(t, "testdata/good/smallest.yaml"), "roles:\n  r:\n    hosts: any\n    accounts: [deploy]\n"+
		"    approvals: none\n    plain_key: true\n    eligible: [alice]\n    longest: 4h\n    "+line+"\n"...)
}

func TestEquivalentDurationAndDateFormatsGiveSamePolicy(t *testing.T) {
	until := func(written string) string { return "active: [{who: alice, until: " + written + "}]" }
	hours := func(zone, span string) string { return "hours: {zone: " + zone + ", weekly: [" + span + "]}" }
	for _, c := range []struct{ typed, same, note string }{
		{"default: 1h30m", "default: 90m", ""},
		{"pending: 1d12h", "pending: 36h", ""},
		{"offline: {grace: 1m05s}", "offline: {grace: 65s}", ""},
		{"budget: 7h30m per 1d12h", "budget: 450m per 36h", ""},
		{until("2027-03-31"), until("2027-04-01T00:00:00Z"),
			"until: 2027-03-31 means the end of that day in UTC, 2027-04-01T00:00:00Z"},
		{"active: [{who: alice, from: 2027-03-31}]", "active: [{who: alice, from: 2027-03-31T00:00:00Z}]",
			"from: 2027-03-31 means the start of that day in UTC, 2027-03-31T00:00:00Z"},
		{until("2027-03-31T18:00:00+02:00"), until("2027-03-31T16:00:00Z"), ""},
		{until("2027-03-31T18:00-05:30"), until("2027-03-31T23:30:00Z"), ""},
		{until("2027-03-31 9:00 +0200"), until("2027-03-31T07:00:00Z"), ""},
		{until("2027-03-31 18:00:00 UTC"), until("2027-03-31T18:00:00Z"), ""},
		{hours("UTC", `"mon-fri 9:00-17:00"`), hours("UTC", `"mon-fri 09:00-17:00"`), ""},
		{hours("UTC", `mon-fri 9:00-17:00, sat 22:00 - 6:00`), hours("UTC", `"mon-fri 09:00-17:00", "sat 22:00-06:00"`), ""},
		{hours("UTC", `9:00-17:00`), hours("UTC", `"mon-sun 09:00-17:00"`), "9:00-17:00 means every day, including weekends"},
		{hours("+02:00", `"mon 09:00-17:00"`), hours("Etc/GMT-2", `"mon 09:00-17:00"`),
			"+02:00 means the time zone Etc/GMT-2, which does not follow daylight saving time"},
	} {
		want, err := Parse("policy.yaml", withRole(t, c.same))
		if err != nil || len(want.Notes) > 0 {
			t.Fatalf("%s: %v %v", c.same, err, want.Notes)
		}
		got, err := Parse("policy.yaml", withRole(t, c.typed))
		if diff := cmp.Diff(want.Document, got.Document, unindexed); err != nil || diff != "" {
			t.Errorf("%s: %v\n%.300s", c.typed, err, diff)
		}
		if _, note, _ := strings.Cut(got.Notes.Error(), " "); note != c.note {
			t.Errorf("%s: the note is %q, want %q", c.typed, note, c.note)
		}
	}
}

func TestAmbiguousOrImpossibleTimesAreRefused(t *testing.T) {
	for typed, want := range map[string]string{
		"default: 0h0m":  "must be a duration",
		"default: 30m1h": "must be a duration",
		"active: [{who: alice, until: 2027-03-31T18:00}]":       "has no time zone",
		"active: [{who: alice, until: 2027-02-30}]":             "invalid time",
		"active: [{who: alice, until: 31.03.2027}]":             "invalid time",
		"active: [{who: alice, until: 9999-12-31}]":             "invalid time",
		"active: [{who: alice, from: 1970-01-01}]":              "invalid time",
		"active: [{who: alice, until: 2027-03-31T18:00+99:00}]": "invalid time",
		`hours: {zone: "+05:30", weekly: ["mon 9:00-17:00"]}`:   "unknown time zone",
		`hours: {zone: "+19:00", weekly: ["mon 9:00-17:00"]}`:   "unknown time zone",
		`hours: {zone: UTC, weekly: ["mon 9:0-17:00"]}`:         "invalid time range",
	} {
		if _, err := Parse("policy.yaml", withRole(t, typed)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", typed, err, want)
		}
	}
}

func TestVersionInPolicyFileIsEitherOmittedOr1(t *testing.T) {
	smallest := string(content(t, "testdata/good/smallest.yaml"))
	if _, err := Parse("policy.yaml", []byte(strings.TrimPrefix(smallest, "version: 1\n"))); err != nil {
		t.Errorf("without version: %v", err)
	}
	for _, version := range []string{"5", "0.3.0", "v1", "[1]"} {
		_, err := Parse("policy.yaml", []byte(strings.Replace(smallest, "version: 1", "version: "+version, 1)))
		if err == nil || !strings.HasPrefix(err.Error(), "policy.yaml:1:10: version is the format of this file and is always 1") ||
			strings.Contains(err.Error(), "\n") {
			t.Errorf("version: %s: %v", version, err)
		}
	}
}

// Package yamlfile tests the files that its limits refuse. These are within the limits, and wrong on every line.
func TestThreat_AFileFullOfMistakesGivesFewErrors(t *testing.T) {
	var keys strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&keys, "key%d: 1\n", i)
	}
	for _, text := range []string{keys.String(), strings.Repeat("a: b\n", 2000), "operators: [" + strings.Repeat("[],", 25_000) + "]"} {
		_, err := Parse("policy.yaml", []byte(text))
		if found, _ := err.(Errors); len(found) == 0 || len(found) > 20 {
			t.Errorf("%.20q: %d problems", text, len(found))
		}
	}
}
