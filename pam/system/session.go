package system

import (
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Session is one login or sudo run: the processes in the cgroup s-<N> below Stem's unit. It ends as soon as any of
// Grants ends. Stem is the grant that ends first.
type Session struct {
	N      uint64        `json:"n"`
	Stem   broker.Stem   `json:"stem"`
	Grants []broker.Stem `json:"grants"`
	// Process is the sshd or sudo that requested the session. Process.Start is 0 if the agent detects the exit by the
	// closing of the process's connection.
	Process Process           `json:"process"`
	Service string            `json:"service"`
	Account statement.Account `json:"account,omitzero"` // the login account or sudo's target account; "" while the session is pending
	Opened  statement.Time    `json:"opened"`
	Caller  statement.Account `json:"caller,omitzero"` // sudo only: the account that ran sudo
	// Asked is the wall time in nanoseconds at which sudo requested the session.
	Asked int64 `json:"asked,omitzero"`
	// Cmdline is sudo's command line from /proc. The caller chose it, and it is unverified.
	Cmdline string `json:"-"`

	Record     policy.Record `json:"record,omitzero"`     // whether the session should be recorded
	Unrecorded string        `json:"unrecorded,omitzero"` // why a session that should be recorded has no recorder; otherwise ""

	// Connected means that the connection that started the session is still open and may report more. The session is
	// not removed until it closes.
	Connected bool `json:"-"`
	Closed    bool `json:"-"` // PAM has closed the session, but background processes may still run
}

// AllowedBy returns the grant that allowed the login or sudo run, under which the session is reported and recorded. The
// other elements of s.Grants gave the session's Unix groups, or the login in which sudo runs.
func (s Session) AllowedBy() broker.Stem {
	if len(s.Grants) == 0 {
		return s.Stem
	}
	return s.Grants[0]
}

// Name is the name of the session in reports, and of its cgroup.
func (s Session) Name() string { return "s-" + strconv.FormatUint(s.N, 10) }

// IsPending reports that sudo asked in PAM's account phase and has not run a command yet. It may still list commands,
// refuse, or exit, so a pending session is not reported.
func (s Session) IsPending() bool { return s.Account == "" }

// CgroupPath returns the path of the session's cgroup, starting with the unit's name.
func (s Session) CgroupPath() string { return s.Stem.Unit() + "/" + s.Name() }
