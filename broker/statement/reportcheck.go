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
	maxSoftware = 64 // bytes of Report.Version, the agent's version string
)

// UnknownReports is how far a host advances its report sequence number when it does not know which number it used last,
// such as after a power cut. So a jump of this size does not mean that so many reports were lost.
const UnknownReports = 10_000

// checkWhat checks that a report has the fields of its kind and no others.
func (r Report) checkWhat() error {
	rest := r
	rest.Sessions = 0
	rest.Processes = 0
	rest.Command = ""
	rest.Mode = ""
	rest.Version = ""
	rest.Items = nil

	switch r.What {
	case SessionOpened, SessionClosed, SessionRefused, LogRefused, HostKeysChanged, SessionRecorded, ReportsBatched,
		ReportsSummed:
	case GrantEnded:
		if r.Grant == "" || r.Sessions < 0 || r.Sessions > maxCount || r.Processes < 0 || r.Processes > maxCount {
			return fmt.Errorf("ended: requires a grant, and counts of sessions and processes between 0 and %d", maxCount)
		}
		rest.Sessions = r.Sessions
		rest.Processes = r.Processes
	case CommandRan:
		if r.Account == "" || r.Command == "" {
			return errors.New("ran: requires an account and a command")
		}
		rest.Command = r.Command
	case ResidueFound:
		if r.Grant == "" || len(r.Items) == 0 {
			return errors.New("residue: requires a grant and items")
		}
		rest.Items = r.Items
	case HostReady:
		if r.Mode != Observing && r.Mode != Enforcing {
			return fmt.Errorf("mode %.20q: expected observing or enforcing", r.Mode)
		}
		if !matches(r.Version, versionLetters, versionLetters+".+~-", maxSoftware) {
			return fmt.Errorf("version %.80q: expected 1 to %d characters from letters, digits and . + ~ -", r.Version, maxSoftware)
		}
		rest.Mode = r.Mode
		rest.Version = r.Version
		rest.Items = r.Items
	case HostPrivileges, HostEntered, HostLeft, HostDrilled:
		rest.Items = r.Items
	case CommandRequested:
		rest.Command = r.Command
	default:
		return fmt.Errorf("what %.20q: expected opened, closed, refused, log-refused, ended, ran, residue, "+
			"readiness, standing, asked, entered, left, drilled, recorded, batch or summed", r.What)
	}

	if rest.Sessions != r.Sessions || rest.Processes != r.Processes || rest.Command != r.Command ||
		rest.Mode != r.Mode || rest.Version != r.Version || len(rest.Items) != len(r.Items) {
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	}
	return firstError(inField("command", CheckText(r.Command, MaxCommand)), checkItems(r.Items), r.checkHostKeys(),
		r.checkCommandRequest(), r.checkBreakglassSession(), r.checkAnchor(), r.checkBatch(), r.checkSum(), r.checkFacts())
}

func (r Report) checkHostKeys() error {
	if r.What == HostKeysChanged {
		return checkSorted("host_keys", r.HostKeys, 1, MaxKeys, ParseKey)
	}
	if len(r.HostKeys) > 0 {
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	}
	return nil
}

const versionLetters = lower + digits + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

func checkItems(items []string) error {
	if len(items) > MaxItems {
		return fmt.Errorf("items: %d given, but at most %d are allowed", len(items), MaxItems)
	}
	for _, item := range items {
		if item == "" {
			return errors.New("items: an item is empty")
		}
		if err := inField("items", CheckText(item, MaxItem)); err != nil {
			return err
		}
	}
	return nil
}

func (r Report) check() error {
	return firstError(r.Head.check(KindReport, byHost), r.checkContent())
}

func (r Report) checkContent() error {
	if err := firstError(
		checkBetween("at", r.At, 1, maxTime),
		inField("why", CheckText(r.Why, MaxReason)),
	); err != nil {
		return err
	}

	switch {
	case r.Sequence == 0:
		return errors.New("sequence: must be at least 1")
	case r.Log.Size == 0 && !r.Log.Root.IsZero():
		return errors.New("log: has a root hash but no size")
	case r.Epoch > maxEpoch:
		return errors.New("epoch: too large")
	case r.Service == "" || !matches(r.Service, lower, lower+digits+"-_", 32):
		return fmt.Errorf("service %.40q: expected a PAM service such as sshd or sudo", r.Service)
	case r.Session != "" && (len(r.Session) > 64 || !only(r.Session, lower+digits+"-")):
		return fmt.Errorf("session %.80q: expected at most 64 characters from a-z 0-9 -", r.Session)
	case r.Grant != "" && checkID("grant", r.Grant, "g-") != nil:
		return checkID("grant", r.Grant, "g-")
	case r.Account != "" && checkParses("account", r.Account, ParseAccount) != nil:
		return checkParses("account", r.Account, ParseAccount)
	}
	return r.checkWhat()
}
