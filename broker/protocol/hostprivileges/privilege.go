package hostprivileges

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"strings"
	"time"
)

// Kind is how a privilege is given.
type Kind string

// The kinds that hosts report. Newer releases may report others.
const (
	KindUID0       Kind = "uid 0"
	KindSudoRule   Kind = "sudo rule"
	KindExempt     Kind = "exempt" // a sudo rule or a key that host.yaml allows
	KindPolkitRule Kind = "polkit rule"
	KindGroup      Kind = "group"
	KindKey        Kind = "key"
	KindCA         Kind = "ssh ca"    // a CA that sshd trusts for the account
	KindLogin      Kind = "ssh login" // sshd lets a program, other hosts or Kerberos decide who enters the account
	KindPassword   Kind = "password"
	KindSetuid     Kind = "setuid"
	KindCapability Kind = "capability"
	KindAccepted   Kind = "accepted" // a doctor finding that the host's admin has marked as accepted
	KindUnknown    Kind = "unknown"  // the host could not read something, or a report's line could not be parsed

	KindCloudAgent    Kind = "cloud agent"          // a daemon through which a cloud or another remote service gives root
	KindAcceptedAgent Kind = "accepted cloud agent" // a cloud agent that host.yaml accepts
)

// Privilege is one privilege that needs no grant.
type Privilege struct {
	Kind       Kind
	Subject    string // an account, a group or a path
	Detail     string // human-readable description
	Void       bool   // the password or sudo rule has no effect while the host is in enforce mode
	BreakGlass bool   // the privilege is part of the break-glass access that the policy sets up

	Since time.Time // when the file that grants the privilege last changed; zero if unknown
	Seen  bool      // if true, p.Since is not a file's time, but when the host first noticed the privilege
	Used  time.Time // when the account last logged in or used sudo; zero: unknown
}

// GroupPrivilege returns the Privilege for an account's membership of a Unix group. The argument "means" describes what
// the group's members can do.
func GroupPrivilege(account, group, means string) Privilege {
	return Privilege{Kind: KindGroup, Subject: account, Detail: group + ", " + means}
}

// BySudoRules describes a group that gives privileges only through sudo and polkit rules. Do not reword it: brokers
// would raise an alert about a new privilege for every host.
const BySudoRules = "what sudo's rules say of it"

// Readable rewords BySudoRules in the text of a privilege, for display.
func Readable(privilege string) string {
	return strings.ReplaceAll(privilege, BySudoRules, "with that group's sudo rules")
}

// Group returns the group of a GroupPrivilege.
func (p Privilege) Group() string {
	group, _, _ := strings.Cut(p.Detail, ",")
	return group
}

// SudoPrivilege returns the Privilege for a user's or group's rule in a sudoers file.
func SudoPrivilege(who, as, commands, file string) Privilege {
	return Privilege{Kind: KindSudoRule, Subject: who, Detail: "(" + as + ") " + commands + inFile + file}
}

const inFile = ", in "

// RunAs returns the target accounts of a SudoPrivilege.
func (p Privilege) RunAs() string {
	as, _, _ := strings.Cut(strings.TrimPrefix(p.Detail, "("), ")")
	return as
}

// MayBeIn reports whether a sudo rule may be defined in a sudoers file under dir. It only searches the Detail text for
// the path, so a rule whose command contains ", in DIR/" also matches.
func (p Privilege) MayBeIn(dir string) bool { return strings.Contains(p.Detail, inFile+dir+"/") }

// KeyPrivilege returns the Privilege for a key in an account's authorized_keys file. The argument "why" explains what
// makes the account privileged.
func KeyPrivilege(account, keyType, fingerprint, comment, file, why string) Privilege {
	return Privilege{Kind: KindKey, Subject: account,
		Detail: keyType + " " + fingerprint + " " + comment + inFile + file + "; " + why}
}

// IsKey reports whether the privilege is the key with this fingerprint.
func (p Privilege) IsKey(fingerprint string) bool {
	words := strings.Fields(p.Detail)
	return (p.Kind == KindKey || p.Kind == KindExempt) && len(words) > 1 && words[1] == fingerprint
}

// KeyFile returns the path of the authorized_keys file that was passed to KeyPrivilege. It returns "" if the path was
// cut off to fit the privilege into a report.
func (p Privilege) KeyFile() string {
	_, rest, _ := strings.CutLast(p.Detail, inFile)
	file, _, _ := strings.Cut(rest, "; ")
	return file
}

// privilegeJSON is the JSON form of a Privilege in pim-hostd's output. It has the same fields as the privilege's line
// in a report.
type privilegeJSON struct {
	What    string    `json:"what"`
	Subject string    `json:"subject"`
	Detail  string    `json:"detail"`
	Since   time.Time `json:"since,omitzero"`
	Used    time.Time `json:"used,omitzero"`
}

// MarshalJSONTo encodes the privilege as JSON. The Seen field is not included.
func (p Privilege) MarshalJSONTo(enc *jsontext.Encoder) error {
	what, detail := p.fields()
	return json.MarshalEncode(enc, privilegeJSON{what, p.Subject, detail, p.Since, p.Used})
}

// UnmarshalJSONFrom reads what MarshalJSONTo wrote.
func (p *Privilege) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	var read privilegeJSON
	if err := json.UnmarshalDecode(dec, &read); err != nil {
		return err
	}
	*p = fromFields(read.What, read.Subject, read.Detail)
	p.Since = read.Since
	p.Used = read.Used
	return nil
}
