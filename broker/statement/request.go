package statement

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Request is a user's request for one role and one duration, on named hosts or on all hosts that have certain labels.
type Request struct {
	Head     `json:",embed"`
	Role     RoleName   `json:"role"`
	Hosts    []HostName `json:"hosts"` // 1–1000 hosts, sorted and unique; empty if Labels or Admin is set
	Duration Seconds    `json:"duration"`
	Reason   string     `json:"reason"` // 1–1000 bytes of UTF-8
	Ticket   string     `json:"ticket,omitzero"`
	At       Time       `json:"at,omitzero"` // scheduled start
	Expires  Time       `json:"expires"`     // when the request expires if it is still undecided
	Keys     []Key      `json:"keys"`        // keys that certificates may be issued for: sorted, unique, at most 8
	// Extends is set if the request extends an earlier grant of the same role, and is that grant's ID. The earlier
	// grant's sessions continue under the new grant.
	Extends string `json:"extends,omitzero"`
	Code    string `json:"code,omitzero"` // a TOTP code or a recovery code; only brokers can check it
	// Labels selects every host that has all of these labels, including hosts that enrol during the window. It requires
	// rules version 6.
	Labels map[string]string `json:"labels,omitempty"`
	// Admin is set in a request for an admin role, and names the role's rights. Such a request has no hosts, labels or
	// keys. It requires rules version 7.
	Admin Admin `json:"admin,omitzero"`
	// Command is set in a request for one command. It requires rules version 10.
	Command Command `json:"command,omitzero"`
}

func (Request) kind() Kind { return KindRequest }

func (r Request) check() error {
	return firstError(
		r.Head.check(KindRequest, byPerson),
		checkParses("role", r.Role, ParseRoleName),
		r.checkHosts(),
		checkDuration(r.Duration),
		checkReason(r.Reason, true),
		inField("ticket", CheckText(r.Ticket, MaxTicket)),
		checkOptional("at", r.At, r.Created, r.Created.Add(MaxLifetime)),
		checkBetween("expires", r.Expires, r.Created+1, r.Created.Add(MaxLifetime)),
		checkSorted("keys", r.Keys, 0, MaxKeys, ForOpenSSH.Parse),
		r.checkExtends(),
		checkCode("code", r.Code),
		r.checkCommand(),
	)
}

func (r Request) checkHosts() error {
	switch {
	case r.Admin != "" && len(r.Hosts)+len(r.Labels)+len(r.Keys) > 0:
		return errors.New("an admin role is requested without hosts, labels or keys")
	case r.Admin != "":
		return checkParses("admin", r.Admin, ParseAdmin)
	case len(r.Labels) == 0:
		return checkSorted("hosts", r.Hosts, 1, MaxHosts, ParseHostName)
	case len(r.Hosts) > 0:
		return errors.New("hosts and labels cannot both be given")
	}
	return CheckLabels(r.Labels)
}

func (r Request) checkExtends() error {
	if r.Extends == "" {
		return nil
	}
	return checkID("extends", r.Extends, "g-")
}

// EarliestStart returns the earliest time at which the requested access can begin.
func (r Request) EarliestStart() Time { return max(r.Created, r.At) }

func (r Request) clone() Body {
	r.Hosts = slices.Clone(r.Hosts)
	r.Keys = slices.Clone(r.Keys)
	r.Labels = maps.Clone(r.Labels)
	return r
}

// checkCode accepts a six-digit TOTP code, a recovery code such as abcde-fgh23, or "" for none.
func checkCode(field, code string) error {
	isTOTP := len(code) == 6 && only(code, digits)
	if code == "" || isTOTP || RecoveryCode(code) {
		return nil
	}
	return fmt.Errorf("%s: expected six digits, or a recovery code such as abcde-fgh23", field)
}

// RecoveryCode reports whether a code has the form of a recovery code.
func RecoveryCode(code string) bool {
	return len(code) == 11 && code[5] == '-' && only(code[:5]+code[6:], lower+"234567")
}
