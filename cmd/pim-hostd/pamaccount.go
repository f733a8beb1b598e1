package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/msteinert/pam/v2"

	"pim-ssh/pam/agent"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
)

// silent answers every question of a PAM module with an empty text.
var silent = pam.ConversationFunc(func(pam.Style, string) (string, error) { return "", nil })

// accountPhase runs a PAM service's "account" phase with this machine's libpam, and returns nil if PAM accepts the
// account. Reading the PAM configuration would not be enough: only running it shows that the module named there is
// really ours.
func accountPhase(service, account string) error {
	t, err := pam.Start(service, account, silent)
	if err != nil {
		return err
	}
	return errors.Join(checkAccount(t), t.End())
}

// tryStack runs the account phase of the given PAM configuration with this machine's libpam, as for a login through
// sshd.
func tryStack(stack, account, remoteHost string) error {
	dir, err := os.MkdirTemp(runDir, "pam-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for service, text := range map[string]string{"sshd": stack, "other": ""} { // libpam complains if "other" is missing
		if err := os.WriteFile(filepath.Join(dir, service), []byte(text), 0o600); err != nil {
			return err
		}
	}

	t, err := pam.StartConfDir("sshd", account, silent, dir)
	if err != nil {
		return err
	}
	if err = errors.Join(t.SetItem(pam.Rhost, remoteHost), t.SetItem(pam.Tty, "ssh")); err == nil &&
		t.AcctMgmt(pam.Silent) != nil {
		err = doctor.ErrPAMRefuses
	}
	return errors.Join(err, t.End())
}

// checkModule returns an error if adding our module to /etc/pam.d would make PAM refuse every login.
func checkModule(ctx context.Context) error {
	if found := doctor.CheckModule(ctx, doctor.HostState{Platform: platform, TryStack: tryStack}); len(found) > 0 {
		return &enforce.Error{Finding: found[0]}
	}
	return nil
}

func checkAccount(t *pam.Transaction) error {
	if err := t.SetItem(pam.Rhost, agent.DoctorRemoteHost); err != nil {
		return err
	}
	return t.AcctMgmt(pam.Silent)
}
