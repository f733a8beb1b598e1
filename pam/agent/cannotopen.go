package agent

import (
	"errors"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// cannotOpenFindings says why the next grant would not open, before any has failed.
func (a *Agent) cannotOpenFindings() []finding.Finding {
	var found []finding.Finding
	add := func(where, what string, cause error) {
		found = append(found, finding.Finding{ID: finding.GrantNotOpened, Where: where, Kind: finding.Unfit,
			Fails: finding.EveryPart, What: what, Next: fixForOpening(cause)})
	}
	if err := a.config.RunSpace.Check(); err != nil {
		add("/run", "new grants cannot be activated, because their files cannot be written to /run: "+err.Error(), err)
	}
	if init, err := system.ReadStat(1); err == nil && init.IsStopped {
		add("systemd", "new grants cannot be activated, because systemd (PID 1) is stopped and could not end them",
			expiry.ErrNoAnswer)
	}
	return found
}

// fixForOpening returns what an administrator should do about an error that keeps grants from opening.
func fixForOpening(err error) string {
	switch {
	case errors.Is(err, expiry.ErrNoAnswer):
		return "check its state with ps -o stat,wchan -p 1; resume it with kill -CONT 1, or reboot the host"
	case errors.Is(err, unix.EROFS):
		return "mount -o remount,rw /run"
	case storage.IsFull(err):
		return "free space in /run: df /run; df -i /run; du -xh /run | sort -h | tail"
	}
	return "journalctl -u pim-hostd -p err"
}
