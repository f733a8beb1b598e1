package recordingstore

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// listPage is how many recordings are listed at once.
const listPage = 2000

// Recordings returns one page of this broker's recordings. The caller must have validated the names in the query,
// because they are used in paths.
func (s *Store) Recordings(q api.RecordingQuery) (page api.Recordings, err error) {
	q.To = cmp.Or(q.To, math.MaxInt64)
	top := filepath.Join(s.config.Dir, "days")
	if q.Grant != "" {
		top = filepath.Join(s.config.Dir, "grants", string(q.Grant))
	}
	days, err := daysIn(top, max(dayOf(q.From), q.After.Day()), q.To)
	if err != nil {
		return page, err
	}

	for _, day := range days {
		hosts, err := oneOrAll(string(q.Host), filepath.Join(top, dayName(day)))
		if err != nil {
			return page, err
		}
		for _, host := range hosts {
			if day == q.After.Day() && host < string(q.After.Host) {
				continue
			}
			found, err := s.recordingsOf(day, host, q)
			if err != nil {
				return page, err
			}
			page.Recordings = append(page.Recordings, found...)
			if len(page.Recordings) > listPage {
				return api.Recordings{Recordings: page.Recordings[:listPage], More: true}, nil
			}
		}
	}
	return page, nil
}

// recordingsOf returns the recordings of one host and day that fit a query, in order.
func (s *Store) recordingsOf(day statement.Time, host string, q api.RecordingQuery) (found []api.Recording, err error) {
	dir := filepath.Join(s.config.Dir, "days", dayName(day), host)
	grants, err := oneOrAll(string(q.Grant), dir)
	if err != nil {
		return nil, err
	}

	for _, grant := range grants {
		names, err := namesIn(filepath.Join(dir, grant))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			r, err := api.ParseRecording(host + "/" + grant + "/" + strings.Replace(name, ".", "/", 1))
			if err == nil && r.Day() == day && q.From <= r.Began && r.Began < q.To && r.Compare(q.After) > 0 {
				found = append(found, r)
			}
		}
	}
	slices.SortFunc(found, api.Recording.Compare)
	return found, nil
}

// daysIn returns the days in [first, end) that may have a folder in dir. For a period of about a month or less it
// returns every day without reading dir, which may hold years of folders.
func daysIn(dir string, first, end statement.Time) (days []statement.Time, err error) {
	if end-first <= 32*oneDay {
		for day := first; day < end && day >= first; day += oneDay {
			days = append(days, day)
		}
		return days, nil
	}
	names, err := namesIn(dir)
	for _, name := range names {
		if day, is := dayIn(name); is && name == dayName(day) && first <= day && day < end {
			days = append(days, day)
		}
	}
	return days, err
}

func oneOrAll(name, dir string) ([]string, error) {
	if name != "" {
		return []string{name}, nil
	}
	return namesIn(dir)
}

// namesIn returns the sorted names in a folder, which need not exist.
func namesIn(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, ignoreMissing(err)
}
