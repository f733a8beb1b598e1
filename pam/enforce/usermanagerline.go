package enforce

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
)

// In the RHEL family, the PAM service systemd-user ends its account phase before it includes a shared stack, so we add
// our lines to the service's own file. On RHEL 9 that file is in /etc. On RHEL 10 it is in the vendor directory, and we
// override it with a file in /etc.

const userManagerStack = configfiles.PAMDir + "/systemd-user"

// userManagerOverride returns the content of /etc/pam.d/systemd-user, for systems where systemd installs its own
// version outside /etc. Our file refers to that version with "include" lines instead of copying it, so that systemd
// upgrades still take effect.
//
// Do not reword the first line, or files that earlier releases wrote will no longer be recognised as ours.
func (h Host) userManagerOverride() string {
	text := "# Written by pim-hostd enforce; pim-hostd observe takes it away.\n\n"
	for _, phase := range []string{"auth", "account", "session"} {
		text += phase + "\tinclude\t" + h.vendorUserManagerStack() + "\n"
	}
	return configfiles.WithModuleLines(text, false)
}

func (h Host) vendorUserManagerStack() string {
	return filepath.Join(h.Platform.PAM.VendorDir, filepath.Base(userManagerStack))
}

// wantedUserManagerStack returns the current and the wanted content of userManagerStack. Both are "" if the service has
// no file at all.
func (h Host) wantedUserManagerStack() (have, want string, err error) {
	text, err := os.ReadFile(userManagerStack)
	if !errors.Is(err, fs.ErrNotExist) {
		if string(text) == h.userManagerOverride() {
			return string(text), string(text), nil
		}
		return string(text), configfiles.WithModuleLines(string(text), false), err
	}
	if !filecheck.Exists(h.vendorUserManagerStack()) {
		return "", "", nil
	}
	return "", h.userManagerOverride(), nil
}

func (h Host) addUserManagerLine() error {
	have, want, err := h.wantedUserManagerStack()
	if err != nil || have == want {
		return err
	}
	return writeKeepingOwner(userManagerStack, want)
}

func (h Host) removeUserManagerLine() error {
	if text, _ := os.ReadFile(userManagerStack); string(text) == h.userManagerOverride() {
		return atomicfile.RemoveNoSync(userManagerStack)
	}
	return editStacks([]string{userManagerStack}, configfiles.WithoutModuleLines)
}

func (h Host) verifyUserManagerLine() []finding.Finding {
	if have, want, err := h.wantedUserManagerStack(); err != nil || have == want { // doctor reports the error
		return nil
	}
	return []finding.Finding{finding.New(finding.FileChanged, userManagerStack,
		userManagerStack+" does not begin its account phase with pam_pim.so", RunEnforce)}
}
