package hostprivileges

// Format is the version of the Host type's JSON output, which this build writes to Host.Format. Older output has no
// version, and lacks sudo's Defaults lines and sshd's restrictions on keys.
const Format = 2

// Host is one machine, as `pim-hostd standing -o json` prints it: who can log in today, and what sudo lets them do.
type Host struct {
	Host     string         `json:"host"` // the enrolled name, or else the machine's hostname
	Format   int            `json:"format"`
	Accounts []Account      `json:"accounts"`
	Sudo     []SudoRule     `json:"sudo"` // in the order in which sudo reads the rules
	Defaults []SudoDefaults `json:"sudo_defaults"`
	Standing []Privilege    `json:"standing"` // privileges that need no grant; their Since and Used times are left out
	Unknown  []string       `json:"unknown"`  // what could not be read
}

// Account is an account of /etc/passwd.
type Account struct {
	Name    string   `json:"name"`
	UID     uint32   `json:"uid"`
	Groups  []string `json:"groups"`
	GIDs    []uint32 `json:"gids"`
	Keys    []Key    `json:"keys"`
	Expired bool     `json:"expired"` // nobody can log in to the account

	NoPassword    bool `json:"no_password,omitzero"`    // /etc/shadow has no usable password for the account
	UnlistedShell bool `json:"unlisted_shell,omitzero"` // the account's shell is not in /etc/shells
}

// Key is a line of authorized_keys.
type Key struct {
	Key     string   `json:"key"` // the public key, as in "ssh-ed25519 AAAA..."
	Comment string   `json:"comment"`
	Options []string `json:"options"`
	File    string   `json:"file"`
	Refused string   `json:"refused,omitzero"` // why sshd never accepts the line
	Limits  []string `json:"limits,omitzero"`  // sshd settings that restrict logins with this key
}

// SudoRule is a sudoers rule for one user or group, with aliases expanded. Its values use sudoers syntax: %sudo, ALL,
// !/bin/su.
type SudoRule struct {
	File     string   `json:"file"`
	Who      string   `json:"who"`
	As       []string `json:"as"`
	Commands []string `json:"commands"`
	Password bool     `json:"password"` // the rule has no NOPASSWD tag
	Limits   []string `json:"limits"`   // further restrictions: hosts, excluded users, NOEXEC, dates, digests

	Users []string `json:"users,omitzero"` // the rule's full user list, if that list has exclusions
	Tags  []string `json:"tags,omitzero"`  // the rule's PASSWD and EXEC tags, which override sudo's Defaults lines
	// AsDefault is true if the rule names no target account. sudo's runas_default then applies instead of the As field.
	AsDefault bool `json:"as_default,omitzero"`
	Elsewhere bool `json:"elsewhere,omitzero"` // the rule applies only to other hosts
}

// SudoDefaults is a Defaults line of sudoers that may apply on this host. Only the options in DecidingDefaults are
// kept.
type SudoDefaults struct {
	// Scope is the character after "Defaults" in sudoers. It says what the For field lists: ":" for users, ">" for
	// target accounts, and "!" for commands.
	Scope  string            `json:"scope,omitzero"`
	For    []string          `json:"for,omitzero"`
	Unsure bool              `json:"unsure,omitzero"` // whether the line applies is unknown, e.g. for a netgroup
	Set    map[string]string `json:"set"`             // option values: "on" for an enabled flag, "" if disabled
}
