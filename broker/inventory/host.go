package inventory

// Host is one machine, as `pim-hostd standing -o json` prints it: who can log in today, and what sudo lets them do.
type Host struct {
	Host     string      `json:"host"` // its enrolled name, or else its own
	Accounts []Account   `json:"accounts"`
	Sudo     []SudoRule  `json:"sudo"`
	Standing []Privilege `json:"standing"` // without dates
	Unknown  []string    `json:"unknown"`  // what could not be read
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
