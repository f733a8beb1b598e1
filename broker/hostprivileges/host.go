package hostprivileges

// Format is the Host.Format of this build. Without it, a host has read neither Defaults nor sshd's limits on keys.
const Format = 2

// Host is one machine, as `pim-hostd standing -o json` prints it: who can log in today, and what sudo lets them do.
type Host struct {
	Host     string         `json:"host"` // its enrolled name, or else its own
	Format   int            `json:"format"`
	Accounts []Account      `json:"accounts"`
	Sudo     []SudoRule     `json:"sudo"` // in sudo's order
	Defaults []SudoDefaults `json:"sudo_defaults"`
	Standing []Privilege    `json:"standing"` // without dates
	Unknown  []string       `json:"unknown"`  // what could not be read
}

// Account is an account of /etc/passwd.
type Account struct {
	Name    string   `json:"name"`
	UID     uint32   `json:"uid"`
	Groups  []string `json:"groups"`
	GIDs    []uint32 `json:"gids"`
	Keys    []Key    `json:"keys"`
	Expired bool     `json:"expired"` // nobody can log in to it

	NoPassword    bool `json:"no_password,omitzero"`    // /etc/shadow has none that anybody could type
	UnlistedShell bool `json:"unlisted_shell,omitzero"` // /etc/shells does not have its shell
}

// Key is a line of authorized_keys.
type Key struct {
	Key     string   `json:"key"` // type and base64
	Comment string   `json:"comment"`
	Options []string `json:"options"`
	File    string   `json:"file"`
	Refused string   `json:"refused,omitzero"` // why sshd never accepts the line
	Limits  []string `json:"limits,omitzero"`  // sshd's settings that narrow a login with it
}

// SudoRule is a rule for one user or group, with aliases expanded. Its words are those of sudoers: %sudo, ALL,
// !/bin/su.
type SudoRule struct {
	File     string   `json:"file"`
	Who      string   `json:"who"`
	As       []string `json:"as"`
	Commands []string `json:"commands"`
	Password bool     `json:"password"` // it has no NOPASSWD
	Limits   []string `json:"limits"`   // what else narrows it: other hosts, excepted users, NOEXEC, dates, digests

	Users     []string `json:"users,omitzero"`      // the whole list that Who is from, if that has exceptions
	Tags      []string `json:"tags,omitzero"`       // PASSWD and EXEC, which override Defaults
	AsDefault bool     `json:"as_default,omitzero"` // it names no account, so runas_default counts and not As
	Elsewhere bool     `json:"elsewhere,omitzero"`  // it is for other hosts
}

// SudoDefaults is a line of Defaults that may count on this host, with those of its options that DecidingDefaults has.
type SudoDefaults struct {
	Scope  string            `json:"scope,omitzero"` // as in sudoers: ":" for callers, ">" for targets, "!" for commands
	For    []string          `json:"for,omitzero"`
	Unsure bool              `json:"unsure,omitzero"` // it also depends on what a host cannot tell, such as a netgroup
	Set    map[string]string `json:"set"`             // a flag is "on"; what is turned off is ""
}
