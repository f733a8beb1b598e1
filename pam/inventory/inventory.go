// Package inventory is the JSON of `pim-hostd standing -o json`: who can log in to a machine today, and what sudo lets
// them do. pam/privileges fills it in on the host, and `pim-ssh policy draft` reads it on a steward's workstation. It
// has types only, so that it builds on every system.
package inventory

// Host is one machine.
type Host struct {
	Host     string     `json:"host"` // its enrolled name, or else its own
	Accounts []Account  `json:"accounts"`
	Sudo     []SudoRule `json:"sudo"`
	Standing []Standing `json:"standing"` // the lines of `pim-hostd standing`
	Unknown  []string   `json:"unknown"`  // what could not be read
}

// Account is an account of /etc/passwd.
type Account struct {
	Name    string   `json:"name"`
	UID     uint32   `json:"uid"`
	Groups  []string `json:"groups"`
	Keys    []Key    `json:"keys"`
	Expired bool     `json:"expired"` // nobody can log in to it
}

// Key is a line of authorized_keys.
type Key struct {
	Key     string   `json:"key"` // type and base64
	Comment string   `json:"comment"`
	Options []string `json:"options"`
	File    string   `json:"file"`
}

// SudoRule is a rule for one user or group, with aliases expanded. Its words are those of sudoers: %sudo, ALL,
// !/bin/su.
type SudoRule struct {
	File     string   `json:"file"`
	Who      string   `json:"who"`
	As       []string `json:"as"`
	Commands []string `json:"commands"`
	Password bool     `json:"password"` // sudo asks for it
	Limits   []string `json:"limits"`   // what else narrows it: other hosts, excepted users, NOEXEC, dates, digests
}

// Standing is one privilege that needs no grant.
type Standing struct {
	What    string `json:"what"`
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
}
