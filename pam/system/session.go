package system

import (
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Session is one login or sudo run: the processes in the cgroup s-<N> below Stem's unit. It ends with the first of
// Grants to end, and is in Stem's unit because that grant ends first.
type Session struct {
	N      uint64        `json:"n"`
	Stem   broker.Stem   `json:"stem"`
	Grants []broker.Stem `json:"grants"`
	// the sshd or sudo that asked; Start is 0 when the end of its connection shows that it has exited
	Process Process           `json:"process"`
	Service string            `json:"service"`
	Account statement.Account `json:"account,omitzero"` // logged in as, or run as; "" while the session is pending
	Opened  statement.Time    `json:"opened"`
	Caller  statement.Account `json:"caller,omitzero"` // of sudo: the account that ran it
	// of sudo: wall time in nanoseconds at which it asked for the session
	Asked int64 `json:"asked,omitzero"`
	// of sudo: its command line from /proc, which the caller chose and which is unverified
	Cmdline string `json:"-"`

	Record     policy.Record `json:"record,omitzero"`     // whether it should have a recording
	Unrecorded string        `json:"unrecorded,omitzero"` // with Record: why no recorder runs in it; "": one should

	// the connection that started it is open and may report more; the session is not removed before it closes
	Connected bool `json:"-"`
	Closed    bool `json:"-"` // by PAM; its background processes may still live
}

// AllowedBy returns the grant that allowed the login or the sudo run. The session is reported and recorded under it. Its
// other Grants gave the groups, or the login in which sudo runs.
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

// CgroupPath is the path of its cgroup from the unit on.
func (s Session) CgroupPath() string { return s.Stem.Unit() + "/" + s.Name() }
