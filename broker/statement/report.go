package statement

import (
	"errors"
	"fmt"
)

// Limits of reports.
const (
	MaxCommand  = 2048 // bytes of a command line
	MaxItems    = 100
	MaxItem     = 300 // bytes
	maxCount    = 1_000_000
	maxSoftware = 64 // bytes of a version
)

// checkWhat checks that a report has the fields of its kind and no others.
func (r Report) checkWhat() error {
	rest := r
	rest.Sessions, rest.Processes, rest.Command, rest.Mode, rest.Version, rest.Items = 0, 0, "", "", "", nil
	switch r.What {
	case SessionOpened, SessionClosed, SessionRefused, LogRefused, HostKeysChanged, SessionRecorded, ReportsBatched,
		ReportsSummed:
	case GrantEnded:
		if r.Grant == "" || r.Sessions < 0 || r.Sessions > maxCount || r.Processes < 0 || r.Processes > maxCount {
			return fmt.Errorf("ended: want a grant, and 0 to %d sessions and processes", maxCount)
		}
		rest.Sessions, rest.Processes = r.Sessions, r.Processes
	case CommandRan:
		if r.Account == "" || r.Command == "" {
			return errors.New("ran: want an account and a command")
		}
		rest.Command = r.Command
	case ResidueFound:
		if r.Grant == "" || len(r.Items) == 0 {
			return errors.New("residue: want a grant and items")
		}
		rest.Items = r.Items
	case HostReady:
		if r.Mode != Observing && r.Mode != Enforcing {
			return fmt.Errorf("mode %.20q: want observing or enforcing", r.Mode)
		}
		if !matches(r.Version, versionLetters, versionLetters+".+~-", maxSoftware) {
			return fmt.Errorf("version %.80q: want 1 to %d letters, digits and . + ~ -", r.Version, maxSoftware)
		}
		rest.Mode, rest.Version, rest.Items = r.Mode, r.Version, r.Items
	case HostPrivileges, HostEntered, HostLeft, HostDrilled:
		rest.Items = r.Items
	case CommandRequested:
		rest.Command = r.Command
	default:
		return fmt.Errorf("what %.20q: want opened, closed, refused, log-refused, ended, ran, residue, readiness, standing, asked, entered, left, drilled, recorded, batch or summed", r.What)
	}
	if rest.Sessions != r.Sessions || rest.Processes != r.Processes || rest.Command != r.Command ||
		rest.Mode != r.Mode || rest.Version != r.Version || len(rest.Items) != len(r.Items) {
		return fmt.Errorf("%s: has fields of another report", r.What)
	}
	return firstError(inField("command", CheckText(r.Command, MaxCommand)), checkItems(r.Items), r.checkHostKeys(),
		r.checkCommandRequest(), r.checkEntry(), r.checkAnchor(), r.checkBatch(), r.checkSum())
}

func (r Report) checkHostKeys() error {
	if r.What == HostKeysChanged {
		return checkSorted("host_keys", r.HostKeys, 1, MaxKeys, ParseKey)
	}
	if len(r.HostKeys) > 0 {
		return fmt.Errorf("%s: has fields of another report", r.What)
	}
	return nil
}

const versionLetters = lower + digits + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

func checkItems(items []string) error {
	if len(items) > MaxItems {
		return fmt.Errorf("items: %d given: at most %d", len(items), MaxItems)
	}
	for _, item := range items {
		if item == "" {
			return errors.New("items: an empty one")
		}
		if err := inField("items", CheckText(item, MaxItem)); err != nil {
			return err
		}
	}
	return nil
}
