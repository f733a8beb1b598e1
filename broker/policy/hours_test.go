package policy

import "testing"

func TestWeeklyHoursAreFormattedAsDayAndTimeRanges(t *testing.T) {
	const night, morning = 22 * 60, 6 * 60
	var workdays, nights []Span
	for d := range 5 {
		workdays = append(workdays, Span{d*day + 8*60, d*day + 18*60})
		nights = append(nights, Span{d*day + night, (d+1)*day + morning})
	}
	for want, spans := range map[string][]Span{
		"mon-fri 08:00-18:00, sat 10:00-12:00": append(workdays, Span{5*day + 10*60, 5*day + 12*60}),
		"mon 00:00-24:00":                      {{0, day}},
		"tue-wed 22:00-24:00":                  {{day + night, 2 * day}, {2*day + night, 3 * day}},
		"fri 22:00-06:00":                      {{4*day + night, 5*day + morning}},
		"mon-fri 22:00-06:00":                  nights,
		"sat 08:00 to mon 00:00":               {{5*day + 8*60, 7 * day}},
	} {
		if got := (Hours{Zone: "Europe/Berlin", Weekly: spans}).String(); got != want+" in Europe/Berlin" {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
