package system

import (
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Session is one login or sudo run. It can depend on several grants, listed in Grants, and ends as soon as any of them
// ends. Stem identifies the grant that will end first. The session's processes run in that grant's systemd unit, in the
// cgroup s-<N>.
type Session struct {
	N      uint64        `json:"n"`
	Stem   broker.Stem   `json:"stem"`
	Grants []broker.Stem `json:"grants"`
	// Process is the sshd or sudo that requested the session. If that process keeps its connection to the agent open,
	// Process.Start is left at 0, because the agent notices the exit when the connection closes.
	Process Process           `json:"process"`
	Service string            `json:"service"`
	Account statement.Account `json:"account,omitzero"` // the account that the session runs as; "" until sudo starts its command
	Opened  statement.Time    `json:"opened"`
	Caller  statement.Account `json:"caller,omitzero"` // sudo only: the account that ran sudo
	// Asked is the wall time in nanoseconds at which sudo requested the session.
	Asked int64 `json:"asked,omitzero"`
	// Cmdline is sudo's command line from /proc. The caller chose it, and it is unverified.
	Cmdline string `json:"-"`

	Record     policy.Record `json:"record,omitzero"`     // whether the session should be recorded
	Unrecorded string        `json:"unrecorded,omitzero"` // why a session that should be recorded has no recorder; otherwise ""

	// The next three fields are for a login under a command's grant.
	IsCommand bool    `json:"command,omitzero"`
	Launcher  Process `json:"launcher,omitzero"` // the pim-record that took the command
	Exit      *int    `json:"exit,omitzero"`     // the command's exit status, once it is known

	// Connected means that the PAM module still has the connection open on which it requested the session, and may send
	// more on it. The session is not removed until that connection closes.
	Connected bool `json:"-"`
	Closed    bool `json:"-"` // PAM has closed the session, but background processes may still run
}

// AllowedBy returns the grant that allowed the login or sudo run. Reports and recordings name this grant. A session can
// depend on other grants too: those that gave it Unix groups and, for sudo, those of the surrounding login.
func (s Session) AllowedBy() broker.Stem {
	if len(s.Grants) == 0 {
		return s.Stem
	}
	return s.Grants[0]
}

// Name is the name of the session in reports, and of its cgroup.
func (s Session) Name() string { return "s-" + strconv.FormatUint(s.N, 10) }

// IsPending reports whether this is a sudo that has passed PAM's account phase but has not started a command. It may
// never start one, as with sudo -l or a refusal, so a pending session is not reported to the brokers.
func (s Session) IsPending() bool { return s.Account == "" }

// CgroupPath returns the path of the session's cgroup, starting with the unit's name.
func (s Session) CgroupPath() string { return s.Stem.Unit() + "/" + s.Name() }
