package enforce

import (
	"context"
	"os/user"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// verifyCustodiansSudo checks that sudo can become root in a break-glass login. The account need not exist yet.
func (h Host) verifyCustodiansSudo(ctx context.Context) []finding.Finding {
	if h.Breakglass == nil {
		return nil
	}
	why, next := h.WhySudoFails(ctx, policy.BreakglassAccount)
	if why == "" {
		return nil
	}
	return []finding.Finding{finding.New(finding.BreakglassSudo, h.Platform.Sudo.Program,
		"custodians could log in by break-glass, but could not become root: "+why, next)}
}

// WhySudoFails returns what keeps sudo from starting as root in an ssh login to one of the accounts, and the fix. Both
// are empty if nothing does.
func (h Host) WhySudoFails(ctx context.Context, accounts ...statement.Account) (why, next string) {
	sudo := h.Platform.Sudo.Program
	restore := "chown root " + sudo + " && chmod 4755 " + sudo
	var file unix.Stat_t
	var mount unix.Statfs_t
	switch {
	case unix.Stat(sudo, &file) != nil || unix.Statfs(sudo, &mount) != nil:
		return "", "" // a missing sudo has a finding of its own
	case file.Uid != 0 || file.Mode&unix.S_ISUID == 0:
		return sudo + " is not setuid root", restore
	case mount.Flags&(unix.ST_NOSUID|unix.ST_NOEXEC) != 0:
		return sudo + " is on a mount with nosuid or noexec", "remove that option from the mount: findmnt -T " + sudo
	case sshd.HasNoNewPrivs(ctx, h.Platform.SSH):
		return "sshd has NoNewPrivileges, which turns off setuid for sudo in every login",
			"remove that setting and restart sshd; to find it: systemctl cat " + h.Platform.SSH.Service
	case file.Mode&unix.S_IXOTH != 0:
		return "", ""
	}

	for _, account := range accounts {
		if !mayExecute(ctx, account, sudo) {
			return string(account) + " may not run " + sudo, restore
		}
	}
	return "", ""
}

// mayExecute asks the kernel about a file that not everybody may execute. It passes over users who have no account here.
func mayExecute(ctx context.Context, account statement.Account, path string) bool {
	u, err := user.Lookup(string(account))
	if err != nil {
		return account != policy.BreakglassAccount // enforce creates that account, without any further group
	}
	groups, _ := u.GroupIds() // after an error, only the primary group counts
	var ids []uint32
	for _, id := range append([]string{u.Uid, u.Gid}, groups...) {
		number, _ := strconv.ParseUint(id, 10, 32) // ids are decimal on Linux
		ids = append(ids, uint32(number))
	}
	runner := system.Runner{Attr: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[1:]}}}
	_, err = runner.Run(ctx, "/usr/bin/test", "-x", path)
	return err == nil
}
