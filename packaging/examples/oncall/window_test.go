package main

import (
	"testing"
	"time"
)

func TestApprovedWindowIsShortenedToFitOnCallShift(t *testing.T) {
	const m = time.Minute
	now := time.Date(2027, 1, 31, 3, 0, 0, 0, time.UTC)
	ending := func(in time.Duration) shift { return shift{user: "zoe", end: now.Add(in)} }
	for sentence, c := range map[string]struct {
		shifts            []shift
		filedIn, startsIn time.Duration
		want              approval // for a request of two hours
	}{
		"a long shift gives all of it":       {shifts: []shift{ending(600 * m)}, want: approval{120 * m, 60 * m}},
		"a second approver must be in time":  {shifts: []shift{ending(130 * m)}, want: approval{120 * m, 10*m - m/2}},
		"a short shift shortens it":          {shifts: []shift{ending(30 * m)}, want: approval{28*m + m/2, m}},
		"the longer of two shifts applies":   {shifts: []shift{ending(600 * m), ending(5 * m)}, want: approval{120 * m, 60 * m}},
		"a shift without an end gives 1h":    {shifts: []shift{{user: "zoe", isOpenEnded: true}}, want: approval{60 * m, m}},
		"a later start leaves less":          {shifts: []shift{ending(30 * m)}, startsIn: 20 * m, want: approval{10 * m, 20*m - m/2}},
		"so does a requester's fast clock":   {shifts: []shift{ending(30 * m)}, filedIn: 20 * m, want: approval{10 * m, 20*m - m/2}},
		"a start in the past gains nothing":  {shifts: []shift{ending(30 * m)}, filedIn: -50 * m, startsIn: -40 * m, want: approval{28*m + m/2, m}},
		"a start after the shift waits":      {shifts: []shift{ending(30 * m)}, startsIn: 30 * m},
		"a distant start waits":              {shifts: []shift{ending(600 * m)}, startsIn: 61 * m},
		"the last moments give nothing":      {shifts: []shift{ending(2 * m)}},
		"a shift that is over gives nothing": {shifts: []shift{ending(-m), {user: "zoe"}}},
		"a similar name is a different user": {shifts: []shift{{user: "zoe@corp", isOpenEnded: true}, {user: "Zoe", isOpenEnded: true}}},
	} {
		r := request{User: "zoe", Seconds: 7200, FiledAt: now.Add(c.filedIn), StartsAt: now.Add(c.startsIn)}
		got, err := fitToShift(r, c.shifts, now)
		if got != c.want || (err != nil) != (c.want == approval{}) {
			t.Errorf("%s: got %v, %v; want %v", sentence, got, err, c.want)
		}
	}
}
