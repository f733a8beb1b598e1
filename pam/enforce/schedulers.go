package enforce

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/units"
)

// denyFiles list the accounts that crontab and at refuse, one per line. Each is ignored if its allow file exists.
var denyFiles = []string{"/etc/cron.deny", atDeny}

const atDeny = "/etc/at.deny"

// undoFile holds the undo struct as JSON.
const undoFile = "/var/lib/pim-ssh/host/enforce.json"

// undo lists the changes that lockSchedulers made to files that we do not own, so that exactly those can be reverted.
type undo struct {
	Deny    map[string][]string `json:"deny"`    // file → lines added
	Created []string            `json:"created"` // files that we created
	Masked  []string            `json:"masked"`  // units that we masked
	Linger  []string            `json:"linger"`  // accounts that had lingering enabled
}

// lockSchedulers disables everything that starts processes outside a grant's unit: the user manager, lingering, cron
// and at.
func (h Host) lockSchedulers(ctx context.Context) error {
	u, err := readUndo()
	if err != nil {
		return err
	}

	if i := slices.Index(u.Created, atDeny); i >= 0 { // version 0.1.0 created at.deny; remove it again
		if err := removeDenied(atDeny, u.Deny[atDeny], true); err != nil {
			return err
		}
		u.Created = slices.Delete(u.Created, i, i+1)
		delete(u.Deny, atDeny)
	}

	for _, file := range denyFiles {
		if err := h.denyIn(file, &u); err != nil {
			return err
		}
	}

	if err := h.unmaskAccepted(ctx, &u); err != nil {
		return err
	}
	if err := h.maskManagers(ctx, &u); err != nil {
		return err
	}
	return writeUndo(u)
}

// withoutSchedulers returns the accounts that crontab and at must refuse.
func (h Host) withoutSchedulers() []statement.Account {
	if h.Breakglass == nil {
		return h.GrantOnly
	}
	return append(slices.Clone(h.GrantOnly), policy.BreakglassAccount)
}

// onlyRootWithout takes the path of cron.deny or at.deny. It reports whether only root may schedule jobs if neither
// that file nor the matching .allow file exists. If so, we must not create the deny file, because every account that it
// does not list would then be allowed.
func (h Host) onlyRootWithout(deny string) bool { return deny == atDeny || !h.Platform.CronForAll }

func (h Host) denyIn(file string, u *undo) error {
	grantOnly := h.withoutSchedulers()
	allow := strings.TrimSuffix(file, ".deny") + ".allow"
	if text, err := os.ReadFile(allow); err == nil {
		for _, a := range grantOnly {
			if a != "root" && slices.Contains(strings.Fields(string(text)), string(a)) {
				return withHint(allow+" lets "+string(a)+" schedule jobs that outlive a grant",
					"remove "+string(a)+" from "+allow)
			}
		}
		// With an allow file, the deny file is ignored. So do not create it, especially as hardening standards may
		// forbid it.
		return nil
	}

	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err != nil && h.onlyRootWithout(file) {
		return nil
	}
	if err != nil {
		u.Created = lists.AppendNew(u.Created, file)
	}

	have := strings.Fields(string(text))
	ours := ""
	for _, a := range grantOnly {
		if slices.Contains(have, string(a)) {
			continue
		}
		ours += string(a) + "\n"
		u.Deny[file] = lists.AppendNew(u.Deny[file], string(a))
	}

	// Save the undo data before changing the file. A crash in between is harmless, because removing a missing line does
	// nothing.
	if err := writeUndo(*u); err != nil {
		return err
	}
	// Prepend our lines rather than appending them. That leaves the existing text unchanged, even if it does not end
	// with a newline.
	return writeKeepingOwner(file, ours+string(text))
}

// unmaskAccepted undoes our masking of an account's systemd user manager if host.yaml now lets the account keep it. It
// restores the account's lingering too.
func (h Host) unmaskAccepted(ctx context.Context, u *undo) error {
	for _, a := range h.GrantOnly {
		account := string(a)
		unit := h.managerUnit(string(a))
		if !h.acceptsManager(account) || !slices.Contains(u.Masked, unit) {
			continue
		}

		if err := h.changeUnits(ctx, "unmask", unit); err != nil {
			return err
		}
		if slices.Contains(u.Linger, account) {
			if err := h.restoreLinger(ctx, account); err != nil {
				return err
			}
		}

		u.Masked = slices.DeleteFunc(u.Masked, func(masked string) bool { return masked == unit })
		u.Linger = slices.DeleteFunc(u.Linger, func(lingered string) bool { return lingered == account })
	}
	return nil
}

// maskManagers masks the systemd user manager (user@UID.service) of each account that requires a grant, except those in
// keptManagers. Otherwise logind would start the manager, and its processes would run outside any grant's unit.
func (h Host) maskManagers(ctx context.Context, u *undo) error {
	kept := h.keptManagers()
	var names []string
	for _, a := range h.GrantOnly {
		unit := h.managerUnit(string(a))
		if kept[unit] {
			continue
		}

		// Save whether `loginctl enable-linger` was set for the account, so that it can be restored when the host stops
		// enforcing. Save it only before the manager is first masked. If it is set later, a user may have done that
		// under a grant, so it must not be restored.
		if !slices.Contains(u.Masked, unit) && !units.IsMaskedPersistently(unit) {
			if err := saveLinger(string(a), u); err != nil {
				return err
			}
		}
		if err := atomicfile.RemoveNoSync(filepath.Join(units.LingerDir, string(a))); err != nil {
			return err
		}

		// Do not list an administrator's persistent mask as ours, so that undoing leaves it in place.
		if unit != "" && !units.IsMaskedPersistently(unit) {
			names = lists.AppendNew(names, unit)
		}
	}
	if len(names) == 0 {
		return nil
	}

	for _, unit := range names {
		if !slices.Contains(u.Masked, unit) { // avoid a duplicate: we may have masked this unit before, and somebody unmasked it
			u.Masked = append(u.Masked, unit)
		}
	}
	if err := writeUndo(*u); err != nil {
		return err
	}
	return h.changeUnits(ctx, "mask", names...) // one call, because systemd reloads every unit each time
}

// saveLinger notes in the undo file if an account has lingering enabled, so that it can be restored.
func saveLinger(account string, u *undo) error {
	if filecheck.IsMissing(filepath.Join(units.LingerDir, account)) {
		return nil
	}
	u.Linger = append(u.Linger, account)
	return writeUndo(*u)
}

func (h Host) unlockSchedulers(ctx context.Context) error {
	u, err := readUndo()
	if err != nil {
		return err
	}

	var errs []error
	for file, added := range u.Deny {
		errs = append(errs, removeDenied(file, added, slices.Contains(u.Created, file)))
	}
	if err := h.endLinger(u); err != nil {
		return err
	}

	if len(u.Masked) > 0 {
		_, err := h.run(ctx, "systemctl", append([]string{"unmask"}, u.Masked...)...)
		errs = append(errs, err)
	}
	for _, account := range u.Linger {
		errs = append(errs, h.restoreLinger(ctx, account))
	}

	if err := errors.Join(errs...); err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(undoFile)
}

// restoreLinger enables lingering for an account again, and starts the user manager that enforce stopped. Without
// logind, the manager starts at the next boot.
func (h Host) restoreLinger(ctx context.Context, account string) error {
	err := WriteFile(filepath.Join(units.LingerDir, account), "", 0o644)
	_, _ = h.run(ctx, "loginctl", "enable-linger", account)
	// Start the user manager explicitly, because in systemd 257 enable-linger does not start it here.
	_, _ = h.run(ctx, "systemctl", "start", "--no-block", h.managerUnit(account))
	return err
}

// endLinger turns off lingering (loginctl enable-linger) for the accounts whose user managers we masked. A user may
// have turned it on while the host was enforcing. Once the manager is unmasked, it would then start at every boot.
func (h Host) endLinger(u undo) error {
	h, err := h.WithAccounts()
	if err != nil {
		return err
	}
	lingering, err := os.ReadDir(units.LingerDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	var errs []error
	for _, e := range lingering {
		if slices.Contains(u.Masked, h.managerUnit(e.Name())) {
			errs = append(errs, atomicfile.RemoveNoSync(filepath.Join(units.LingerDir, e.Name())))
		}
	}
	return errors.Join(errs...)
}

func removeDenied(file string, added []string, created bool) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	lines := slices.Collect(strings.Lines(string(text)))
	for _, name := range added {
		if i := slices.Index(lines, name+"\n"); i >= 0 {
			lines = slices.Delete(lines, i, i+1)
		}
	}

	if len(lines) == 0 && created {
		return atomicfile.RemoveNoSync(file)
	}
	return writeKeepingOwner(file, strings.Join(lines, ""))
}

func readUndo() (undo, error) {
	u := undo{Deny: map[string][]string{}}
	text, err := os.ReadFile(undoFile)
	if errors.Is(err, fs.ErrNotExist) {
		return u, nil
	}
	if err != nil {
		return u, err
	}
	if err := statement.DecodeStrict(text, &u); err != nil {
		return u, withHint(undoFile+": "+err.Error(),
			"restore it from a backup, or undo pim-ssh's changes by hand in: "+strings.Join(denyFiles, ", "))
	}
	return u, nil
}

func writeUndo(u undo) error {
	text, err := json.Marshal(u, json.Deterministic(true), json.FormatNilSliceAsNull(true))
	if err != nil {
		return err
	}
	return WriteFile(undoFile, string(text)+"\n", 0o600)
}

// verifySchedulers checks that cron, at and the systemd user managers are still disabled for grant-only accounts.
func (h Host) verifySchedulers() []finding.Finding {
	var found []finding.Finding
	for _, a := range h.withoutSchedulers() {
		for _, file := range denyFiles {
			found = append(found, h.verifyDenied(file, string(a))...)
		}
	}

	kept := h.keptManagers()
	for _, a := range h.GrantOnly {
		if unit := h.managerUnit(string(a)); !kept[unit] {
			found = append(found, h.verifyManager(unit, string(a))...)
		}
	}
	return append(found, h.userServices()...)
}

// verifyDenied checks that crontab and at refuse an account. They never refuse root.
func (h Host) verifyDenied(deny, account string) []finding.Finding {
	if account == "root" {
		return nil
	}

	allow := strings.TrimSuffix(deny, ".deny") + ".allow"
	if text, err := os.ReadFile(allow); err == nil {
		if slices.Contains(strings.Fields(string(text)), account) {
			return []finding.Finding{finding.New(finding.SchedulerAllows, allow+" "+account,
				allow+" lets "+account+" schedule jobs that outlive a window", "remove "+account+" from "+allow)}
		}
		return nil
	}

	text, err := os.ReadFile(deny)
	if h.onlyRootWithout(deny) && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !slices.Contains(strings.Fields(string(text)), account) {
		return []finding.Finding{finding.New(finding.SchedulerOpen, deny+" "+account,
			deny+" does not list "+account+", so that account could schedule jobs that outlive a grant", RunEnforce)}
	}
	return nil
}
