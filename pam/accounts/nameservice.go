package accounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// NameService holds the paths of the host's configuration for account lookups.
type NameService struct {
	Switch string // /etc/nsswitch.conf
	SSSD   string // /etc/sssd
}

// Knows reports whether an account exists on the host.
//
// libc also reports "no such account" when a directory service is down, and a local account created then would hide the
// real one. So Knows believes that answer only if all directory services are online both before and after the lookup.
// Otherwise it returns an error.
func (n NameService) Knows(ctx context.Context, account statement.Account) (bool, error) {
	before := n.checkSources(ctx)
	line, err := n.entry(ctx, "passwd", string(account))
	if line != "" || err != nil {
		return line != "", err
	}

	if before == nil {
		before = n.checkSources(ctx)
	}
	if before != nil {
		return false, fmt.Errorf("cannot tell whether the account %s exists in a directory service: %w", account, before)
	}
	return false, nil
}

// entry looks up a key in a getent database. It returns the matching line, or "" if there is none.
func (NameService) entry(ctx context.Context, database, key string) (string, error) {
	const notFound = 2 // getent's exit code
	out, err := system.Runner{Timeout: system.NameServiceTimeout}.Run(ctx, "getent", database, "--", key)
	if exit, hasRun := errors.AsType[*exec.ExitError](err); hasRun && exit.ExitCode() == notFound {
		return "", nil
	}
	return strings.TrimSpace(string(out)), err
}

// nameOf returns the name of a uid or gid, or "" if it has none.
func (n NameService) nameOf(ctx context.Context, database string, id uint32) (statement.Account, error) {
	line, err := n.entry(ctx, database, fmt.Sprint(id))
	name, _, _ := strings.Cut(line, ":")
	return statement.Account(name), err
}

// checkSources returns an error unless every passwd source in nsswitch.conf is local, or is known to be online.
func (n NameService) checkSources(ctx context.Context) error {
	text, err := os.ReadFile(n.Switch)
	if err != nil {
		return err
	}

	for _, line := range system.ParseSwitch(string(text)) {
		if line.Database != "passwd" {
			continue
		}
		for _, source := range line.Sources {
			switch source.Name {
			case "files", "systemd", "altfiles", "extrausers", "db", "mymachines":
			case "sss":
				if err := n.checkSSSD(ctx); err != nil {
					return err
				}
			default:
				return fmt.Errorf("%s lists the source %.40q, and pim-hostd cannot tell whether that source is "+
					"online: create the account there instead",
					n.Switch, source.Name)
			}
		}
	}
	return nil
}

// checkSSSD checks that every sssd domain is online, because an offline sssd answers "not found". It accepts an
// unconfigured sssd, because the RHEL family lists sss in nsswitch.conf even then.
func (n NameService) checkSSSD(ctx context.Context) error {
	main, _ := filepath.Glob(n.SSSD + "/sssd.conf") // the patterns are well formed
	more, _ := filepath.Glob(n.SSSD + "/conf.d/*.conf")
	if len(main)+len(more) == 0 {
		return nil
	}

	sssctl := system.Runner{Timeout: system.NameServiceTimeout}
	domains, err := sssctl.Run(ctx, "sssctl", "domain-list")
	if err != nil {
		return fmt.Errorf("start sssd, and install sssd-tools and sssd-dbus: %w", err)
	}
	for domain := range strings.FieldsSeq(string(domains)) {
		status, err := sssctl.Run(ctx, "sssctl", "domain-status", "--online", domain)
		if err != nil {
			return err
		}
		if !strings.Contains(string(status), "Online status: Online") {
			return fmt.Errorf("the sssd domain %s is offline; check it with: sssctl domain-status %[1]s", domain)
		}
	}
	return nil
}
