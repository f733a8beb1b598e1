package privileges

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"pim-ssh/pam/accounts"
	"pim-ssh/pam/system"
)

// unixGroup is a line of /etc/group.
type unixGroup struct {
	Name    string
	GID     uint32
	Members []string
}

// parseGroup reads the lines of group in order.
func parseGroup(text string) []unixGroup {
	var groups []unixGroup
	for line := range strings.Lines(text) {
		f := splitFields(line)
		if len(f) != 4 || f[0] == "" {
			continue
		}
		gid, err := strconv.ParseUint(f[2], 10, 32)
		if err != nil {
			continue
		}
		groups = append(groups, unixGroup{Name: f[0], GID: uint32(gid),
			Members: strings.FieldsFunc(f[3], func(r rune) bool { return r == ',' })})
	}
	return groups
}

// shadowLine is an account's entry in /etc/shadow. Usable means that a password login is possible.
type shadowLine struct {
	Usable  bool
	Empty   bool      // the password is empty, so anybody can log in
	Changed int       // the last password change, in days since 1970; 0 if unknown
	Expires time.Time // when the account expires; zero if never
}

// parseShadow reads the lines of shadow by account.
func parseShadow(text string) map[string]shadowLine {
	passwords := map[string]shadowLine{}
	for line := range strings.Lines(text) {
		f := splitFields(line)
		if len(f) < 3 || f[0] == "" {
			continue
		}

		days, _ := strconv.Atoi(f[2]) // 0 if the field is empty
		var expires time.Time
		if day, err := strconv.ParseUint(field(f, 7), 10, 31); err == nil {
			expires = time.Unix(int64(day)*86400, 0)
		}
		passwords[f[0]] = shadowLine{Usable: f[1] == "" || strings.HasPrefix(f[1], "$") || (len(f[1]) == 13 &&
			!strings.ContainsAny(f[1], "!*")), Empty: f[1] == "", Changed: days, Expires: expires}
	}
	return passwords
}

// readAccounts reads /etc/passwd. It has no accounts from directories such as LDAP.
func (m Machine) readAccounts() ([]system.Account, error) {
	return system.ReadPasswd(m.path(system.PasswdFile))
}

// readGroups reads /etc/group.
func (m Machine) readGroups() ([]unixGroup, error) {
	text, err := os.ReadFile(m.path("/etc/group"))
	return parseGroup(string(text)), err
}

// passwords reads /etc/shadow.
func (m Machine) passwords() (map[string]shadowLine, error) {
	text, err := os.ReadFile(m.path("/etc/shadow"))
	return parseShadow(string(text)), err
}

// accounts adds each line of passwd, shadow, group and gshadow to the snapshot separately, so that a change names the
// affected account. No password hash is stored.
func (s *scanner) accounts() {
	made, _ := accounts.Files{Bindings: s.path(accounts.Machine.Bindings), Passwd: s.path(system.PasswdFile)}.Made()
	for _, file := range []struct {
		path   string
		kind   Kind
		detail func(fields []string) string
	}{
		{"/etc/passwd", "account", func(f []string) string {
			return fmt.Sprintf("uid %s, gid %s, home %s, shell %s", field(f, 2), field(f, 3), field(f, 5), field(f, 6))
		}},
		{"/etc/shadow", "password", func(f []string) string {
			return parseShadow(strings.Join(f, ":") + "\n")[f[0]].description()
		}},
		{"/etc/group", "group", func(f []string) string {
			return fmt.Sprintf("gid %s, members %s", field(f, 2), field(f, 3))
		}},
		{"/etc/gshadow", "group password", func([]string) string { return "" }},
	} {
		text, err := os.ReadFile(s.path(file.path))
		if err != nil {
			s.omit("%s: %v", file.path, err)
			continue
		}

		s.add(file.kind, s.path(file.path))
		whole := s.states[file.path]
		info, err := os.Lstat(s.path(file.path))
		if err == nil {
			whole.Mark = modeAndOwner(info) // omit the file's content, because each line gets its own State below
			s.states[file.path] = whole
		}

		for line := range strings.Lines(string(text)) {
			fields := splitFields(line)
			if account, isMade := made.Find(fields[0]); isMade && isAsMade(account, file.path, fields) {
				continue
			}
			s.states[file.path+":"+fields[0]] = State{Kind: file.kind, Mark: markOf(line), Detail: file.detail(fields)}
		}
	}
}

func markOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// ServiceLines finds the lines of passwd, shadow, group and gshadow that belong to pim-ssh's service accounts.
// systemd-sysusers creates those accounts, and nobody can log in to them. It returns each line's hash, as in
// State.Mark, under a key such as "/etc/passwd:pim-record".
func (m Machine) ServiceLines() map[string]string {
	marks := map[string]string{}
	for _, file := range []string{"/etc/passwd", "/etc/shadow", "/etc/group", "/etc/gshadow"} {
		text, _ := os.ReadFile(m.path(file)) // TakeSnapshot reports unreadable files
		for line := range strings.Lines(string(text)) {
			if fields := splitFields(line); isServiceLine(file, fields) {
				marks[file+":"+fields[0]] = markOf(line)
			}
		}
	}
	return marks
}

var serviceName = regexp.MustCompile(`^pim-[a-z]+$`)

func isServiceLine(file string, fields []string) bool {
	id := func(n int) uint64 { // an invalid id is treated as root's, 0
		id, err := strconv.ParseUint(field(fields, n), 10, 32)
		if err != nil {
			return 0
		}
		return id
	}

	switch {
	case !serviceName.MatchString(fields[0]):
		return false
	case file == "/etc/passwd":
		return id(2) != 0 && id(3) != 0 && field(fields, 5) == "/" && strings.TrimPrefix(field(fields, 6), "/usr") == "/sbin/nologin"
	case file == "/etc/shadow":
		return !parseShadow(strings.Join(fields, ":"))[fields[0]].Usable
	case file == "/etc/group":
		return id(2) >= 100 && id(2) <= 999 && field(fields, 3) == ""
	}
	return field(fields, 2)+field(fields, 3) == "" // gshadow: no administrators and no members
}

// isAsMade checks a line of passwd, shadow, group or gshadow for an account that pim-ssh created. It reports whether
// the line is still as pim-ssh wrote it, with the account's own id, no password and no group members. pim-ssh adds such
// lines while grants are open, so they must not be reported as changes that a grant left behind.
func isAsMade(a system.Account, file string, fields []string) bool {
	id := fmt.Sprint(a.UID)
	switch {
	case a.UID < accounts.MinUID:
		return false
	case file == "/etc/passwd":
		return field(fields, 1) == "x" && field(fields, 2) == id && field(fields, 3) == id
	case file == "/etc/group":
		return field(fields, 2) == id && field(fields, 3) == ""
	}
	hasNoPassword := field(fields, 1) == "*" || field(fields, 1) == "!"
	return hasNoPassword && (file == "/etc/shadow" || field(fields, 2)+field(fields, 3) == "")
}

func (p shadowLine) description() string {
	switch {
	case p.Empty:
		return "empty: anybody is let in"
	case p.Usable:
		return "set"
	}
	return "none"
}

func field(fields []string, n int) string {
	if n < len(fields) {
		return fields[n]
	}
	return ""
}

// splitFields splits a line of passwd, shadow, group or gshadow.
func splitFields(line string) []string { return strings.Split(strings.TrimSuffix(line, "\n"), ":") }
