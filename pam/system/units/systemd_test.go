//go:build root

package units

import (
	"fmt"
	"testing"

	"pim-ssh/pam/hosttest/ostest"
)

func TestCommandLinesOfAUnitAreReadFromSystemd(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"with systemd": func(o *ostest.OS) {
			o.StartSystemd().SetCommands("a.service", []string{"/bin/a", "b c"}, nil, []string{"/bin/d"})
			lines, err := CommandLines(o.Context(), "a.service")
			o.Must(err)
			if fmt.Sprintf("%q", lines) != `[["/bin/a" "b c"] ["/bin/d"]]` || !SystemdRuns() {
				o.Errorf("%q, systemd runs: %v", lines, SystemdRuns())
			}
			_, err = CommandLines(o.Context(), "b.service")
			o.WantError(err, "no such unit")
		},
		"without systemd": func(o *ostest.OS) {
			_, err := CommandLines(o.Context(), "a.service")
			o.WantError(err, "cannot connect")
			if SystemdRuns() {
				o.Error("systemd counts as running")
			}
		},
	})
}
