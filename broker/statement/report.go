package statement

import "slices"

// ReportWhat says what happened on a host.
type ReportWhat string

// All kinds of report that a host can send.
const (
	SessionOpened  ReportWhat = "opened"
	SessionClosed  ReportWhat = "closed"
	SessionRefused ReportWhat = "refused"
	LogRefused     ReportWhat = "log-refused" // a broker's audit log contradicts what this host saw earlier

	GrantEnded   ReportWhat = "ended"   // the grant is over on this host, whether or not anything ran under it
	CommandRan   ReportWhat = "ran"     // a command line from sudo's log
	ResidueFound ReportWhat = "residue" // privileges that a grant left behind on the host
	// HostReady lists any reasons why the host cannot enforce grants. It is sent when they change, and once a day.
	HostReady ReportWhat = "readiness"
	// HostPrivileges is the report that lists a host's standing privileges, which work without any grant. It is sent
	// when they change, and once a day.
	HostPrivileges   ReportWhat = "standing"
	HostKeysChanged  ReportWhat = "host-keys" // the new ssh host keys, which replace those of the enrolment
	CommandRequested ReportWhat = "asked"     // somebody on the host asks to run a command that no grant covers

	HostEntered ReportWhat = "entered" // a break-glass login, or a root login at the console
	HostLeft    ReportWhat = "left"    // the session that HostEntered reported has ended
	HostDrilled ReportWhat = "drilled" // custodians tested break-glass access; Report.Items lists any failures

	SessionRecorded ReportWhat = "recorded" // the progress of a recording (rules version 6+)
	ReportsBatched  ReportWhat = "batch"    // several session and sudo reports for one grant, sent as one (rules version 6+)
	ReportsSummed   ReportWhat = "summed"   // counts that replace reports over the host's daily limit (rules version 6+)
)

// Special values of Report.Service, used when a host refuses a whole grant rather than one login. ServiceAccounts means
// that the problem is with the user's personal account, and ServiceGroups that it is with the grant's Unix groups.
const (
	ServiceAccounts = "accounts"
	ServiceGroups   = "groups"
)

// Mode says whether a host enforces grants or only observes.
type Mode string

// The two modes in which a host can run.
const (
	Observing Mode = "observing"
	Enforcing Mode = "enforcing"
)

// Report is a signed message in which a host tells the brokers that something happened. Each host numbers its reports
// 1, 2, 3 … in the Sequence field.
type Report struct {
	Head     `json:",embed"`
	Sequence uint64     `json:"sequence"`
	What     ReportWhat `json:"what"`
	Grant    string     `json:"grant,omitzero"` // the full grant ID
	Session  string     `json:"session,omitzero"`
	Service  string     `json:"service"`
	Account  Account    `json:"account,omitzero"`
	At       Time       `json:"at"`
	Why      string     `json:"why,omitzero"`
	Log      LogHead    `json:"log,omitzero"`   // the newest verified head of the audit log
	Epoch    uint64     `json:"epoch,omitzero"` // number of the newest restore that the host knows of, or 0

	// Each of the following fields is used only by certain kinds of report, named in its comment.
	Sessions  int    `json:"sessions,omitzero"`  // for GrantEnded: how many sessions the host ended
	Processes int    `json:"processes,omitzero"` // for GrantEnded: how many processes the host killed
	Command   string `json:"command,omitzero"`   // for CommandRan: the command line, on one line
	Mode      Mode   `json:"mode,omitzero"`      // for HostReady: whether the host enforces grants
	Version   string `json:"version,omitzero"`   // for HostReady: the version of pim-hostd
	// Items lists what the host found, as lines of the form "kind: subject: detail". If the list was truncated, the
	// last line may say how many were left out. Break-glass reports use other forms, which breakglass.go defines.
	Items    []string        `json:"items,omitempty"`
	HostKeys []Key           `json:"host_keys,omitempty"` // for HostKeysChanged: 1–8 keys, sorted and unique
	Asked    *CommandRequest `json:"asked,omitzero"`      // for CommandRequested: the code, role, target account and duration
	Anchor   *Anchor         `json:"anchor,omitzero"`     // for SessionRecorded: the number of chunks so far, and their hash
	Batch    []Routine       `json:"batch,omitempty"`     // for ReportsBatched: the batched reports
	Sum      *Sum            `json:"sum,omitzero"`        // for ReportsSummed: totals of the omitted reports

	// The fields below require rules version 7. Read them through the methods in facts.go, which also understand older
	// reports.
	Order   Order    `json:"order,omitzero"`
	Residue *Residue `json:"residue,omitzero"` // for ResidueFound: the changes left behind
	Skew    Seconds  `json:"skew,omitzero"`    // for HostReady: how far the host's clock is ahead
	Extra   Extra    `json:"extra,omitzero"`
}

func (Report) kind() Kind { return KindReport }

// clone returns a deep copy of the report for the verification cache. For rare kinds of report it returns nil, so they
// are decoded again each time instead of being cached.
func (r Report) clone() Body {
	if r.Items != nil || r.HostKeys != nil || r.Asked != nil || r.Sum != nil {
		return nil
	}
	if r.Anchor != nil {
		r.Anchor = new(*r.Anchor)
	}
	r.Batch = slices.Clone(r.Batch)
	for i, one := range r.Batch {
		if one.Anchor != nil {
			r.Batch[i].Anchor = new(*one.Anchor)
		}
	}
	return r
}

func (r Report) isBatch() bool { return r.What == ReportsBatched }
