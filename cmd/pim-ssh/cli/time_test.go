package cli_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func TestDurationsAreReadStrictly(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want statement.Seconds // 0: an error
	}{
		"an hour":                   {"1h", 3600},
		"minutes":                   {"90m", 5400},
		"two units":                 {"1h30m", 5400},
		"all units":                 {"1d2h3m4s", 93784},
		"a week":                    {"7d", 7 * statement.Day},
		"nothing":                   {"", 0},
		"no unit":                   {"60", 0},
		"zero":                      {"0h", 0},
		"negative":                  {"-1h", 0},
		"a fraction":                {"1.5h", 0},
		"units in the wrong order":  {"30m1h", 0},
		"a unit twice":              {"1h1h", 0},
		"an unknown unit":           {"1w", 0},
		"a space":                   {"1 h", 0},
		"full-width digits":         {"１h", 0},
		"more than a year":          {"400d", 0},
		"so many that it overflows": {"999999d", 0},
		"trailing words":            {"1hour", 0},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := cli.ParseDuration(c.text)
			if (err == nil) != (c.want != 0) || (err == nil && got != c.want) {
				t.Errorf("parseDuration(%q) = %d, %v; want %d", c.text, got, err, c.want)
			}
			if err != nil && cli.ExitCode(err) != 2 {
				t.Errorf("exit code %d, want %d", cli.ExitCode(err), 2)
			}
		})
	}
}

// inLosAngeles returns an Env whose clock shows Saturday, 2027-01-09 18:30 PST. In UTC, it is already Sunday.
func inLosAngeles(t testing.TB) *cli.Env {
	zone, err := time.LoadLocation("America/Los_Angeles")
	if err != nil {
		t.Fatal(err)
	}
	return &cli.Env{Now: func() time.Time { return time.Date(2027, 1, 9, 18, 30, 0, 0, zone) }, Getenv: func(string) string { return "" }}
}

func TestTimesTypedOnTheCommandLineAreConvertedToUTC(t *testing.T) {
	env := inLosAngeles(t)
	// The results are in UTC, for the uses Past, Start and End. One result stands for all three, and "" for an error.
	for typed, want := range map[string][]string{
		"2027-01-10T22:00:00Z":      {"01-10 22:00"},
		"2027-01-10T22:00:00+01:00": {"01-10 21:00"},
		"2027-01-10 22:00+01:00":    {"01-10 21:00"},
		"2027-01-10 22:00 +0545":    {"01-10 16:15"},
		"2027-01-10 22:00":          {"01-11 06:00"},
		"2027-01-10T22:00":          {"01-11 06:00"},
		"2027-01-10 22:00:00":       {"01-11 06:00"},
		"2027-01-10 22:00 PST":      {"01-11 06:00"},
		"2027-07-10 22:00 PDT":      {"07-11 05:00"},
		"2027-01-10 22:00 UTC":      {"01-10 22:00"},
		"2027-01-10 22:00 CET":      {""},
		"2027-01-10":                {"01-10 00:00", "", "01-11 00:00"},
		"2027-02":                   {"02-01 00:00", "", ""},
		"sun 22:00":                 {"01-04 06:00", "01-11 06:00", "01-11 06:00"},
		"Saturday 09:00":            {"01-09 17:00", "01-16 17:00", "01-16 17:00"},
		"22:00":                     {"01-09 06:00", "01-10 06:00", "01-10 06:00"},
		"18:30 PST":                 {"01-10 02:30", "01-11 02:30", "01-11 02:30"},
		"today":                     {"01-09 08:00", "", "01-10 08:00"},
		"yesterday":                 {"01-08 08:00", "", "01-09 08:00"},
		"tomorrow 09:00":            {"01-10 17:00"},
		"mon":                       {"01-04 08:00", "", "01-12 08:00"},
		"saturday":                  {"01-09 08:00", "", "01-10 08:00"},
		"2h":                        {"01-10 00:30", "01-10 04:30", "01-10 04:30"},
		"+2h":                       {"01-10 04:30"},
		"7d":                        {"01-03 02:30", "01-17 02:30", "01-18 00:00"},
		"+7d":                       {"01-17 02:30", "01-17 02:30", "01-18 00:00"},
		"0d":                        {""},
		"+-2h":                      {""},
		"25:00":                     {""},
		"summer":                    {""},
		"30.6.2027":                 {""},
		"today please":              {""},
	} {
		for i, use := range []cli.TimeUse{cli.Past, cli.Start, cli.End} {
			at, err := env.ParseTime(typed, use)
			got := ""
			if err == nil {
				got = strings.TrimPrefix(at.Std().UTC().Format("2006-01-02 15:04"), "2027-")
			}
			if got != want[i%len(want)] {
				t.Errorf("%q for use %d is %q (%v), want %q", typed, use, got, err, want[i%len(want)])
			}
		}
	}
}

func FuzzParseTime(f *testing.F) {
	env := inLosAngeles(f)
	for _, seed := range []string{"sat 22:00", "2027-01-10 22:00 PST", "+9999999d", "0001-01-01", " "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, typed string) {
		for _, use := range []cli.TimeUse{cli.Past, cli.Start, cli.End} {
			at, err := env.ParseTime(typed, use)
			if (err == nil && at <= 0 && typed != "") || (err != nil && cli.ExitCode(err) != 2) {
				t.Errorf("%q for use %d: %d, %v", typed, use, at, err)
			}
		}
	})
}

func TestDurationsRoundTrip(t *testing.T) {
	for _, d := range []statement.Seconds{1, 59, 60, 3600, 3661, 5400, 86400, 93784, 7 * statement.Day} {
		if got, err := cli.ParseDuration(d.Text()); err != nil || got != d {
			t.Errorf("span(%d) = %q reads back as %d, %v", d, d.Text(), got, err)
		}
	}
}
