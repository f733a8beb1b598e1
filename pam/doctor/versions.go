package doctor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
)

// minVersion is the oldest version of a program that pim-ssh is tested with.
type minVersion struct {
	id, program string
	version     func(ctx context.Context) (string, error)
	pattern     *regexp.Regexp
	least       [2]int
	next        string
}

var minVersions = []minVersion{
	{"version_openssh", "OpenSSH", runVersion("ssh", "-V"), regexp.MustCompile(`^OpenSSH_(\d{1,3})\.(\d{1,3})`),
		[2]int{9, 2}, "apt-get install openssh-server"},
	{"version_systemd", "systemd", enforce.SystemdVersion, regexp.MustCompile(`^systemd "?(\d{1,4})()`), [2]int{252, 0},
		"upgrade this machine to Debian 12 or later"},
	{"version_kernel", "Linux", kernel, regexp.MustCompile(`^(\d{1,3})\.(\d{1,3})`), [2]int{6, 1},
		"upgrade this machine to Debian 12's kernel or later, and boot it"},
}

// checkVersions checks sudo by the agent's own minimum, and other programs by minVersions.
func checkVersions(ctx context.Context, p HostState) []Finding {
	var found []Finding
	if err := p.Tools.CheckVersion(ctx); err != nil {
		found = append(found, newFinding("version_sudo", "sudo", oneLine(err.Error()), "apt-get install sudo"))
	}
	for _, f := range minVersions {
		output, err := f.version(ctx)
		if err != nil {
			found = append(found, newFinding(finding.ID(f.id), f.program, oneLine(err.Error()), f.next))
		} else if !f.satisfied(output) {
			found = append(found, newFinding(finding.ID(f.id), f.program,
				fmt.Sprintf("%s says %.40q; at least %d.%d is needed", f.program, output, f.least[0], f.least[1]),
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

func runVersion(program string, args ...string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "LC_ALL=C")
		out, err := cmd.CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("%s: %w: %s", program, err, out)
		}
		return string(out), nil
	}
}

func kernel(context.Context) (string, error) {
	var u unix.Utsname
	err := unix.Uname(&u)
	return unix.ByteSliceToString(u.Release[:]), err
}
