package privileges

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
)

// OwnWrite is one change that pim-hostd enforce made. It explains only the exact transition from From to To, so anybody
// else's change to the same file, before or afterwards, is still reported.
type OwnWrite struct {
	At      time.Time `json:"at"` // when enforce ended
	Subject string    `json:"subject"`
	From    string    `json:"from,omitzero"` // the hash (State.Mark) before the change; "" if the file or line is new
	To      State     `json:"to,omitzero"`
}

// maxOwnWrites is how many OwnWrite entries are saved. Once an entry is dropped, its change is no longer recognised as
// ours, and may be reported.
const maxOwnWrites = 4096

// WatchOwnWrites records the changes that pim-hostd enforce makes. Call it before enforce changes anything, and call
// the returned function afterwards. That function compares the configuration before and after, and appends each change
// to the given file if isOurs returns true for it. The caller must hold enforce's lock throughout.
func (m Machine) WatchOwnWrites(ctx context.Context, file string, isOurs func(subject string, exists bool) bool) func() error {
	before := m.configuration(ctx)
	return func() error {
		after := m.configuration(ctx)
		now := m.Now()
		var added []OwnWrite
		for _, subject := range lists.KeysOfBoth(before, after) {
			to, exists := after[subject]
			if from := before[subject].Mark; from != to.Mark && isOurs(subject, exists) {
				added = append(added, OwnWrite{now, subject, from, to})
			}
		}
		if len(added) == 0 {
			return nil
		}

		writes, _ := ReadOwnWrites(file) // a damaged file is replaced
		writes = append(writes, added...)
		data, err := json.Marshal(writes[max(0, len(writes)-maxOwnWrites):])
		if err != nil {
			return err
		}
		return atomicfile.Write(file, data, 0o600)
	}
}

// configuration takes a partial snapshot, of only what pim-hostd enforce can change: the account files, and the watched
// paths below /etc, /run and /var.
func (m Machine) configuration(ctx context.Context) map[string]State {
	s := m.newScanner()
	s.accounts()
	for _, w := range watched(m.Platform) {
		for _, path := range w.paths {
			if isBelow(path, "/etc", "/run", "/var") {
				s.paths(ctx, w.kind, path, maxWatchedFiles)
			}
		}
	}
	return s.states
}

func isBelow(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path, dir+"/") })
}

// ReadOwnWrites returns what WatchOwnWrites saved, the oldest first.
func ReadOwnWrites(file string) ([]OwnWrite, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var writes []OwnWrite
	if err := json.Unmarshal(data, &writes); err != nil {
		return nil, err
	}
	return writes, nil
}

// withOwnWrites applies to an earlier snapshot the changes that pim-hostd enforce has made since. Comparing the result
// with this scan then shows only the changes that others made.
func (s Scan) withOwnWrites(earlier Snapshot) Snapshot {
	states := map[string]State{}
	maps.Copy(states, earlier.States)
	earlier.States = states

	// Skip the writes made before the earlier scan began, because its snapshot already includes them. Only that scan's
	// end time is known, so estimate its start by subtracting the time limit for a scan.
	began := earlier.At.Add(-DefaultLimits().Time)
	for _, w := range s.OwnWrites {
		mark := earlier.States[w.Subject].Mark
		cameTooLate := !w.At.Before(s.Began) && mark == s.Snapshot.States[w.Subject].Mark
		switch {
		case w.At.Before(began), mark != w.From, cameTooLate:
		case w.To.Mark == "":
			delete(earlier.States, w.Subject)
		default:
			earlier.States[w.Subject] = w.To
		}
	}
	return earlier
}
