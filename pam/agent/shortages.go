package agent

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/system/pids"
)

// fewPIDs is about what it takes to open a grant, log in under it and run sudo.
const fewPIDs = 16

// shortageFindings says what the machine lacks that a new grant needs.
func (a *Agent) shortageFindings() (found []finding.Finding) {
	room := pids.Read()
	isExhausted, limit := room.Free == 0 || a.forks.IsExhausted(), "pids.max of this machine's container"
	if room.Free < fewPIDs {
		limit = room.Limit
	}
	if isExhausted || room.Free < fewPIDs {
		f := finding.New(finding.PIDsExhausted, "processes",
			"this host has too few free process IDs, so new grants, logins and sudo runs may fail",
			"stop the service with the most tasks in systemd-cgtop, or raise "+limit)
		if isExhausted {
			f.Fails = finding.EveryPart
		}
		found = append(found, f)
	}
	if fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC); err == nil {
		unix.Close(fd)
	} else if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) {
		f := finding.New(finding.FilesExhausted, "agent",
			fmt.Sprintf("the agent has no free file descriptor, so it cannot answer sshd or sudo: %v", err),
			"systemctl restart pim-hostd; if it happens again, raise LimitNOFILE of pim-hostd.service or the sysctl fs.file-max")
		f.Fails = finding.EveryPart
		found = append(found, f)
	}
	if a.config.RunSpace.IsInUse() {
		found = append(found, finding.New(finding.DiskFull, a.config.RunDir,
			"/run is full or out of inodes; new grants work until the space that is reserved for them is used up",
			fixForOpening(unix.ENOSPC)))
	}
	if a.config.NameServiceHangs != nil && a.config.NameServiceHangs() {
		found = append(found, finding.New(finding.NameServiceHangs, "/etc/nsswitch.conf",
			"the name service does not answer, so logins, sudo and groups may fail for accounts that are not in /etc/passwd",
			"check the sources of passwd in /etc/nsswitch.conf; for sssd, run: systemctl restart sssd"))
	}
	return found
}
