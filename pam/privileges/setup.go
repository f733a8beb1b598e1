package privileges

import (
	"fmt"
	"io/fs"
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/system"
)

// The script setup-backup and pim-brokerd add-notify usually run under a grant. What they add is recognised by its
// content, so that a familiar name hides nothing. Changing or removing any of it is still reported.

const (
	backupAccount  = "pim-ssh-backup"
	brokerSettings = "/etc/pim-ssh/broker.yaml"
	brokerDropIns  = "/etc/systemd/system/pim-brokerd.service.d"
	timersWants    = "/etc/systemd/system/timers.target.wants"
)

var (
	notifyFile      = text.LazyRegexp(`^(?:/etc/pim-ssh/(notify-[a-z0-9-]+)\.url|` + brokerDropIns + `/(notify-[a-z0-9-]+)\.conf)$`)
	backupSettings  = text.LazyRegexp(`^BACKUP_TO=[0-9a-z,]+\n(\n|BACKUP_RECORDINGS=[a-z]*\n|PIM_SSH_(PROXY|BROKER)=[ -~]*\n)*$`)
	lastDestination = text.LazyRegexp(`(?m)^(notify:\n)?  - \{name: \S+, url_credential: notify-[ -~]+\}\n\z`)
)

// SetupWrites returns the changes by which our setup commands lead to what a snapshot has.
func (m Machine) SetupWrites(p Snapshot) (writes []OwnWrite) {
	add := func(subject, from string) {
		writes = append(writes, OwnWrite{m.Now(), subject, from, p.States[subject]})
	}
	read := func(path string) string {
		content, _, _ := m.readLimited(m.path(path)) // TakeSnapshot reports unreadable files
		return string(content)
	}

	marks := m.backupAccountMarks(p)
	marks[brokerDropIns] = markOfOurFile(fs.ModeDir|0o755, "")
	marks[timersWants] = marks[brokerDropIns]
	const timer = "/lib/systemd/system/pim-ssh-backup.timer"
	link := timersWants + "/pim-ssh-backup.timer"
	if state := p.States[link]; state.Detail == "link to "+timer || state.Detail == "link to /usr"+timer {
		marks[link] = state.Mark
	}
	if settings := read("/etc/pim-ssh/backup.env"); backupSettings().MatchString(settings) {
		marks["/etc/pim-ssh/backup.env"] = markOfOurFile(0o600, settings)
	}
	for path := range p.States {
		switch name := notifyFile().FindStringSubmatch(path); {
		case name == nil:
		case name[1] != "":
			marks[path] = markOfOurFile(0o600, read(path))
		default:
			marks[path] = markOfOurFile(0o644, fmt.Sprintf("[Service]\nLoadCredential=%s:/etc/pim-ssh/%[1]s.url\n", name[2]))
		}
	}
	for subject, mark := range marks {
		if state, exists := p.States[subject]; exists && state.Mark == mark {
			add(subject, "")
		}
	}

	// Take the destinations off the end of broker.yaml one by one, to get each of its earlier states.
	settings := read(brokerSettings)
	mode := fs.FileMode(p.States[brokerSettings].Access.Mode)
	if p.States[brokerSettings].Mark != markOfOurFile(mode, settings) {
		return writes
	}
	for range maxSetupDestinations {
		settings = lastDestination().ReplaceAllString(settings, "")
		add(brokerSettings, markOfOurFile(mode, settings))
	}
	if settings == "" && mode == 0o644 {
		add(brokerSettings, "")
	}
	return writes
}

// maxSetupDestinations is how many destinations can be added under one grant without being reported.
const maxSetupDestinations = 4

// backupAccountMarks returns the marks of the backup job's lines in the account files, if the account has no password
// and shares its name and ids with nobody.
func (m Machine) backupAccountMarks(p Snapshot) map[string]string {
	accounts, _ := m.readAccounts() // TakeSnapshot reports unreadable files
	groups, _ := m.readGroups()
	ours, _ := system.Passwd(accounts).Find(backupAccount)
	accounts = slices.DeleteFunc(accounts, func(a system.Account) bool { return a.Name != ours.Name && a.UID != ours.UID })
	groups = slices.DeleteFunc(groups, func(g unixGroup) bool { return g.Name != ours.Name && g.GID != ours.GID })
	password := p.States["/etc/shadow:"+backupAccount]
	hasOwnIDs := len(accounts) == 1 && len(groups) == 1 && groups[0].Name == backupAccount
	if ours.UID == 0 || !hasOwnIDs || password.Detail != (shadowLine{}).description() {
		return map[string]string{}
	}

	return map[string]string{
		"/etc/passwd:" + backupAccount:  markOf(fmt.Sprintf("%s:x:%d:%d::/var/lib/%[1]s:/usr/sbin/nologin\n", backupAccount, ours.UID, ours.GID)),
		"/etc/group:" + backupAccount:   markOf(fmt.Sprintf("%s:x:%d:\n", backupAccount, ours.GID)),
		"/etc/gshadow:" + backupAccount: markOf(backupAccount + ":!::\n"),
		"/etc/shadow:" + backupAccount:  password.Mark,
	}
}
