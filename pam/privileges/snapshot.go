package privileges

import (
	"context"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce/configfiles"
)

// Machine is the machine that is read. Root is "/" except in tests. All fields are required.
type Machine struct {
	Hostname  string // the host name that sudo matches rules against
	Root      string
	GrantOnly []string // accounts that require a grant; their shell startup files are watched too
	Now       func() time.Time
	Limits    Limits
	Platform  configfiles.Platform
}

// Limits limit one scan.
type Limits struct {
	Files int           // how many files are searched for programs
	Bytes int64         // how much of one file is read; a larger file is compared by size and times
	Time  time.Duration // the time limit for the whole scan
	Stall time.Duration // the time limit for one file system call; a slower path is skipped
}

// DefaultLimits are enough for a machine with half a million files.
func DefaultLimits() Limits {
	return Limits{Files: 600_000, Bytes: 1 << 20, Time: 2 * time.Minute, Stall: 10 * time.Second}
}

// State is the state of one path, or of one line in an account file. Two states are equal if their Mark hashes are
// equal.
type State struct {
	Kind   Kind   `json:"k"`
	Mark   string `json:"m"`           // a hash, which does not reveal the content
	Detail string `json:"d,omitempty"` // a human-readable description
	Access Access `json:"-"`           // not in the JSON, but parsed from Detail on loading; see stored.go
}

// Access is the mode and the owner of a file. It is zero for a link, and for a line of a file.
type Access struct {
	IsKnown        bool
	Mode, UID, GID uint32
}

// Kind is the category of a scanned file, such as "sudo rules" or "keys". It says how the file could give privileges.
type Kind string

// A file of one of these kinds is also reported as a privilege that exists without a grant, unless it belongs to an
// installed package.
const (
	setuidFile     = Kind(hostprivileges.KindSetuid)
	capabilityFile = Kind(hostprivileges.KindCapability)
)

const (
	sudoRules Kind = "sudo rules"
	startFile Kind = "shell start"
)

// Snapshot is the state of all files that can give privileges, at one point in time. States is keyed by path. Each line
// of an account file also has its own key, such as "/etc/passwd:alice".
type Snapshot struct {
	At      time.Time        `json:"at"`
	States  map[string]State `json:"entries"`
	LeftOut []string         `json:"left_out,omitempty"` // what could not be read, or was too much to read
	Homes   []string         `json:"homes,omitzero"`     // the homes of grant-only accounts, whose startup files are watched
	Skipped []string         `json:"skipped,omitempty"`  // paths whose contents are unknown, because they hung or were not reached

	// Packages and Origins are filled in by WithOrigins.
	Packages map[string]Package `json:"packages,omitempty"`
	Origins  map[string]Origin  `json:"origins,omitempty"`

	hung []string // the paths that hung, with Machine.Root
}

// Scan is the result of one scan, as `pim-hostd surface` prints it.
type Scan struct {
	Enforcing bool                       `json:"enforcing"` // the host was enforcing when the scan began
	Snapshot  Snapshot                   `json:"print"`
	Standing  []hostprivileges.Privilege `json:"standing"`
	Failed    []string                   `json:"failed,omitempty"`  // errors of StandingPrivileges
	Written   map[string]bool            `json:"written,omitempty"` // whether each generated file has the expected content, by path
	Began     time.Time                  `json:"began,omitzero"`
	// OwnWrites lists the changes that pim-hostd enforce and our setup commands made. The list is read after the snapshot is taken.
	OwnWrites []OwnWrite `json:"own_writes,omitempty"`

	ServiceLines map[string]string `json:"service_lines,omitempty"` // hashes of our service accounts' lines in the account files
}

// TakeSnapshot scans the machine for files that can give privileges. It returns an error only if it cannot read
// /etc/passwd. Anything else that it could not scan is listed in Snapshot.LeftOut.
func (m Machine) TakeSnapshot(ctx context.Context) (Snapshot, error) {
	ctx, stop := context.WithTimeout(ctx, m.Limits.Time)
	defer stop()
	s := m.newScanner()
	accounts, err := m.readAccounts()
	if err != nil {
		return Snapshot{}, err
	}

	s.accounts()
	for _, w := range watched(m.Platform) {
		for _, path := range w.paths {
			s.paths(ctx, w.kind, path, maxWatchedFiles)
		}
	}
	homes := s.homes(ctx, accounts)
	s.programs(ctx, accounts)
	s.dropEndedGrants()

	s.states[knowsContainers] = State{Kind: "format"}

	skipped, lines := s.skipped()
	if len(s.stoppedIn) > 0 {
		where := strings.Join(lists.SortedSet(s.stoppedIn), ", ")
		lines = slices.Insert(lines, 0, scanStopped+" at its limit of files or time; remove files, or mount with nosuid,nodev "+
			"what it did not finish: "+hostprivileges.Escape(where))
	}
	return Snapshot{At: m.Now().UTC().Truncate(time.Second), States: s.states, LeftOut: append(lines, s.leftOut...),
		Homes: homes, Skipped: append(skipped, s.unreached...), hung: s.stalls.paths}, nil
}

// Stopped returns the line of LeftOut that says where the scan stopped, or "" if it reached no limit.
func (p Snapshot) Stopped() string {
	for _, line := range p.LeftOut {
		if strings.HasPrefix(line, scanStopped) {
			return line
		}
	}
	return ""
}

func (e State) description() string {
	if e.Detail == "" {
		return string(e.Kind)
	}
	return string(e.Kind) + ", " + e.Detail
}
