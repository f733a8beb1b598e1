package sudoers

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"pim-ssh/pam/system"
)

// oldestSudo is the oldest sudo with which this host grants sudo. Older versions have known ways to run more than a
// rule allows (CVE-2023-22809, CVE-2023-28486, CVE-2023-28487), and nothing here was tested with them.
var oldestSudo = [3]int{1, 9, 13}

var sudoVersion = regexp.MustCompile(`^visudo version (\d{1,3})\.(\d{1,3})(?:\.(\d{1,3}))?`)

// ErrVersionUnknown means that visudo does not run, for example during an upgrade.
var ErrVersionUnknown = errors.New("cannot read the version of sudo")

// CheckVersion returns an error if this machine's sudo is too old. It asks visudo, which comes from the same build:
// sudo itself does not start in a process that, like ours, may not change its uid.
func (t Tools) CheckVersion(ctx context.Context) error {
	out, err := system.Runner{Timeout: system.AgentTimeout}.Run(ctx, t.Visudo, "-V")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrVersionUnknown, err)
	}
	return checkVersion(string(out))
}

// checkVersion reads the first line of `visudo -V`.
func checkVersion(output string) error {
	m := sudoVersion.FindStringSubmatch(output)
	if m == nil {
		return fmt.Errorf("visudo -V prints %.40q, which is no version", output)
	}
	for i, floor := range oldestSudo {
		got, _ := strconv.Atoi(m[i+1]) // at most three digits, or none: 0
		if got > floor {
			return nil
		}
		if got < floor {
			return fmt.Errorf("sudo is %s, at least %d.%d.%d is needed",
				m[0][len("visudo version "):], oldestSudo[0], oldestSudo[1], oldestSudo[2])
		}
	}
	return nil
}
