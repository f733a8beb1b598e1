package statement

import "slices"

// ReportWhat says what happened on a host.
type ReportWhat string

// The closed set of kinds of reports.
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
	// HostPrivileges lists privileges that exist without a grant. It is sent when they change, and once a day.
	HostPrivileges   ReportWhat = "standing"
	HostKeysChanged  ReportWhat = "host-keys" // the new ssh host keys, which replace those of the enrolment
	CommandRequested ReportWhat = "asked"     // somebody on the host asks to run a command that no grant covers

	HostEntered ReportWhat = "entered" // a break-glass login, or a root login at the console
	HostLeft    ReportWhat = "left"    // the session that HostEntered reported has ended
	HostDrilled ReportWhat = "drilled" // custodians tested break-glass; the items say what failed

	SessionRecorded ReportWhat = "recorded" // the progress of a recording; from rules 6 on
	ReportsBatched  ReportWhat = "batch"    // routine reports of one grant; from rules 6 on
	ReportsSummed   ReportWhat = "summed"   // summarises reports over the host's daily budget; from rules 6 on
)

// Values of Service in a refusal that concerns a whole grant rather than one login: a problem with the holder's
// personal account, or with the grant's Unix groups.
const (
	ServiceAccounts = "accounts"
	ServiceGroups   = "groups"
)

// Mode says whether a host enforces grants or only observes.
type Mode string

// The closed set of modes.
const (
	Observing Mode = "observing"
	Enforcing Mode = "enforcing"
)

// Report is a host's signed report of one event. Sequence counts 1, 2, 3 … for each host.
type Report struct {
	Head     `json:",embed"`
	Sequence uint64     `json:"sequence"`
	What     ReportWhat `json:"what"`
	Grant    string     `json:"grant,omitzero"` // g-<stem>
	Session  string     `json:"session,omitzero"`
	Service  string     `json:"service"`
	Account  Account    `json:"account,omitzero"`
	At       Time       `json:"at"`
	Why      string     `json:"why,omitzero"`
	Log      LogHead    `json:"log,omitzero"`   // the newest verified head of the audit log
	Epoch    uint64     `json:"epoch,omitzero"` // the newest restore that the host knows; 0: none

	// Each of the following fields is used only by certain kinds of report, named in its comment.
	Sessions  int    `json:"sessions,omitzero"`  // ended: how many sessions the host ended
	Processes int    `json:"processes,omitzero"` // ended: how many processes it killed
	Command   string `json:"command,omitzero"`   // ran: the command line, in one line
	Mode      Mode   `json:"mode,omitzero"`      // readiness: whether the host enforces
	Version   string `json:"version,omitzero"`   // readiness: the version of pim-hostd
	// Items have the form "kind: subject: detail", except in break-glass reports (see breakglass.go). The last item may
	// say how many were omitted.
	Items    []string        `json:"items,omitempty"`
	HostKeys []Key           `json:"host_keys,omitempty"` // host-keys: sorted, unique, 1–8
	Asked    *CommandRequest `json:"asked,omitzero"`      // asked: the report also has the command and the reason
	Anchor   *Anchor         `json:"anchor,omitzero"`     // recorded: the count and hash of the chunks
	Batch    []Routine       `json:"batch,omitempty"`     // batch: see Each
	Sum      *Sum            `json:"sum,omitzero"`        // summed: the totals of the omitted reports

	// From rules 7 on. Read them through the methods in facts.go, which also understand older reports.
	Order   Order    `json:"order,omitzero"`
	Residue *Residue `json:"residue,omitzero"` // residue: Items in structured form
	Skew    Seconds  `json:"skew,omitzero"`    // readiness: the offset in the clock_skew finding
	Extra   Extra    `json:"extra,omitzero"`
}

func (Report) kind() Kind { return KindReport }

// clone returns a deep copy, or nil for rare kinds of report, which the verification cache decodes again instead.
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
