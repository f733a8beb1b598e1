package doctor

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/finding"
	"pim-ssh/pam/plan"
	"pim-ssh/pam/system"
	"pim-ssh/pam/units"
)

// minVersion is the oldest version of a program that pim-ssh is tested with.
type minVersion struct {
	id      finding.ID
	program string
	version func(ctx context.Context) (string, error)
	pattern *regexp.Regexp
	least   [2]int
	next    string
}

func minVersions(platform plan.Platform) []minVersion {
	return []minVersion{
		{finding.VersionOpenSSH, "OpenSSH", openSSH, regexp.MustCompile(`^OpenSSH_(\d{1,3})\.(\d{1,3})`), [2]int{9, 2},
			platform.Packages.Install(platform.Packages.SSHD)},
		{finding.VersionSystemd, "systemd", units.SystemdVersion, regexp.MustCompile(`^systemd "?(\d{1,4})()`),
			[2]int{252, 0}, "upgrade this machine to " + platform.Oldest + " or later"},
		{finding.VersionKernel, "Linux", kernel, regexp.MustCompile(`^(\d{1,3})\.(\d{1,3})`), [2]int{6, 1},
			"install the kernel of " + platform.Oldest + " or later, and boot it"},
	}
}

// checkVersions checks sudo by the agent's own minimum, and other programs by minVersions.
func checkVersions(ctx context.Context, p HostState) []Finding {
	var found []Finding
	if err := p.Tools.CheckVersion(ctx); err != nil {
		found = append(found, finding.New(finding.VersionSudo, "sudo", oneLine(err.Error()),
			p.Platform.Packages.Install(p.Platform.Packages.Sudo)))
	}
	for _, f := range minVersions(p.Platform) {
		output, err := f.version(ctx)
		if err != nil {
			found = append(found, finding.New(f.id, f.program, oneLine(err.Error()), f.next))
		} else if !f.satisfied(output) {
			found = append(found, finding.New(f.id, f.program,
				fmt.Sprintf("%s has version %.40q; at least %d.%d is needed", f.program, output, f.least[0], f.least[1]),
				f.next))
		}
	}
	return found
}

// satisfied reads the first line of a program's version output.
func (f minVersion) satisfied(output string) bool {
	m := f.pattern.FindStringSubmatch(output)
	if m == nil {
		return false
	}
	major, _ := strconv.Atoi(m[1]) // digits, or "": 0
	minor, _ := strconv.Atoi(m[2])
	return major > f.least[0] || major == f.least[0] && minor >= f.least[1]
}

func openSSH(ctx context.Context) (string, error) {
	out, err := system.Runner{Stderr: true}.Run(ctx, "ssh", "-V")
	return string(out), err
}

func kernel(context.Context) (string, error) {
	var u unix.Utsname
	err := unix.Uname(&u)
	return unix.ByteSliceToString(u.Release[:]), err
}
