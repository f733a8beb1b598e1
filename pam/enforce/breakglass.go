package enforce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
)

// Break-glass lets custodians enter a host while no pim-ssh process answers. sshd itself demands several of their keys,
// sudo has a rule for them, and systemd ends the session. Everything it needs is in files that root owns.

const (
	custodianKeys  = "/etc/ssh/pim-ssh-breakglass"
	breakglassUnit = "/etc/systemd/system/pim-breakglass@.service"

	// EnterProgram records entries without a grant.
	EnterProgram = "/usr/lib/pim-ssh/enter"
	// Entries has a file for each entry without a grant.
	Entries = "/var/lib/pim-ssh/entries"
	// ReadySince is a file as old as break-glass on this host.
	ReadySince = Entries + "/since"
	// Recordings is where sudo records the sessions of custodians.
	Recordings = "/var/lib/pim-ssh/recordings"
)

// custodianKeywords are the sshd settings for the account breakglass, except for the number of keys. They override
// settings for everybody, such as AllowUsers or ForceCommand, which must not keep custodians out.
var custodianKeywords = slices.Concat([][2]string{
	{"AuthorizedKeysFile", custodianKeys},
	{"AuthorizedKeysCommand", "none"},
	{"AuthorizedPrincipalsFile", "none"},
	{"AuthorizedPrincipalsCommand", "none"},
	{"TrustedUserCAKeys", "none"},
	// an unreadable list refuses every key, and inside a Match "none" is the name of a file
	{"RevokedKeys", "/dev/null"},
	{"PubkeyAuthentication", "yes"},
	{"PubkeyAuthOptions", "none"},
	{"PubkeyAcceptedAlgorithms",
		"ssh-ed25519,sk-ssh-ed25519@openssh.com,ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,ecdsa-sha2-nistp521," +
			"sk-ecdsa-sha2-nistp256@openssh.com,rsa-sha2-512,rsa-sha2-256"},
	{"MaxAuthTries", "20"}, // ssh offers every key in the ssh-agent
}, publicKeyAlone, [][2]string{
	{"AllowUsers", string(policy.BreakglassAccount)},
	{"AllowGroups", "*"},
	{"DenyUsers", "root"}, // replaces the users that are denied outside of Match blocks
	{"DenyGroups", "root"},
	{"ForceCommand", "none"},
	{"ChrootDirectory", "none"},
	{"PermitTTY", "yes"},
	{"MaxSessions", "10"},
	{"ExposeAuthInfo", "yes"},
	{"PermitUserRC", "no"},
})

// custodiansBlock returns the Match block of the sshd drop-in for break-glass.
func (p Plan) custodiansBlock() string {
	if p.Breakglass == nil {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Match User %s\n    AuthenticationMethods %s\n", policy.BreakglassAccount, p.methods())
	for _, kv := range custodianKeywords {
		b.WriteString("    " + kv[0] + " " + kv[1] + "\n")
	}
	return b.String()
}

// methods makes sshd demand as many keys as are needed. sshd never accepts one key twice.
func (p Plan) methods() string {
	return strings.TrimSuffix(strings.Repeat("publickey,", p.Breakglass.Needed), ",")
}

// custodianKeysFile returns the file with the number of keys needed and the custodians' keys. sshd and enter.sh read
// it.
func (p Plan) custodianKeysFile() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s# needed: %d\n", generated, p.Breakglass.Needed)
	for _, name := range slices.Sorted(maps.Keys(p.Breakglass.Custodians)) {
		fmt.Fprintf(&b, "restrict,pty %s %s\n", p.Breakglass.Custodians[name], name)
	}
	return b.String()
}

// custodiansRule returns the last rule of sudoers: custodians may run everything, whatever other rules say. sudo
// records their sessions, and continues if it cannot.
func (p Plan) custodiansRule() string {
	if p.Breakglass == nil {
		return ""
	}
	name := string(policy.BreakglassAccount)
	return name + " ALL=(ALL:ALL) NOPASSWD: ALL\n" +
		"Defaults:" + name + " log_input, log_output, !log_passwords, iolog_flush, !compress_io, ignore_iolog_errors, ignore_logfile_errors\n" +
		"Defaults:" + name + " iolog_dir=" + Recordings +
		", iolog_file=\"%{seq}\", iolog_user=root, !requiretty, !noexec\n"
}

// sessionUnit returns the unit that holds a session of custodians. systemd ends it, whichever of our processes run. It
// depends on no other unit, so that it starts on a machine that has not finished booting. Tools cannot stop it:
// otherwise needrestart would, under an apt that custodians run in it.
func (p Plan) sessionUnit() string {
	longest := fmt.Sprint(int64(p.Breakglass.Longest))
	return generated + `[Unit]
Description=Break-glass session %i
Documentation=man:pim-hostd(8)
DefaultDependencies=no
IgnoreOnIsolate=yes
RefuseManualStop=yes
CollectMode=inactive-or-failed

[Service]
ExecStart=` + EnterProgram + ` hold %i ` + longest + `
ExecStopPost=` + EnterProgram + ` left %i
Slice=system.slice
Delegate=yes
SendSIGHUP=yes
TimeoutStopSec=2s
OOMPolicy=continue
RuntimeMaxSec=` + longest + "s\n"
}

// writeBreakglass writes what custodians need besides our drop-ins, or removes it if the policy has no custodians.
func (p Plan) writeBreakglass(ctx context.Context) error {
	if p.Breakglass == nil {
		return removeBreakglass(ctx)
	}
	err := makeAccount(ctx)
	for _, dir := range []string{Entries, Recordings} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700))
	}
	if _, missing := os.Stat(ReadySince); missing != nil {
		err = errors.Join(err, WriteFile(ReadySince, "", 0o600))
	}
	err = errors.Join(err, WriteFile(custodianKeys, p.custodianKeysFile(), 0o644)) // sshd reads it as the account
	if have, _ := os.ReadFile(breakglassUnit); string(have) == p.sessionUnit() {
		return err
	}
	return errors.Join(err, WriteFile(breakglassUnit, p.sessionUnit(), 0o644), reloadUnits(ctx))
}

// removeBreakglass removes everything but the records of entries and recordings.
func removeBreakglass(ctx context.Context) error {
	errs := []error{atomicfile.RemoveNoSync(custodianKeys), removeAccount(ctx)}
	text, err := os.ReadFile(breakglassUnit)
	if err != nil {
		return errors.Join(errs...)
	}
	v2, _ := filepath.Glob("/sys/fs/cgroup/system.slice/pim-breakglass@*")
	hybrid, _ := filepath.Glob("/sys/fs/cgroup/*/system.slice/pim-breakglass@*")
	if len(v2)+len(hybrid) > 0 { // open sessions keep their end
		errs = append(errs, WriteFile("/run/systemd/system/"+filepath.Base(breakglassUnit), string(text), 0o644))
	}
	return errors.Join(append(errs, atomicfile.RemoveNoSync(breakglassUnit), reloadUnits(ctx))...)
}

func reloadUnits(ctx context.Context) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil // no systemd runs here
	}
	_, err := run(ctx, "systemctl", "daemon-reload")
	return err
}
