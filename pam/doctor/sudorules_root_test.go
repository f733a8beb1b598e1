//go:build root

package doctor

import (
	"testing"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/sudoers"
)

func TestSudoRuleCheckHandlesParseFailuresOfClassicSudoAndSudoRS(t *testing.T) {
	const grant, later = configfiles.GrantRulesDir + "/g-1", "/etc/sudoers.d/zzz"
	with := func(sudo sudoers.Tools) func(*ostest.OS) []Finding {
		return func(o *ostest.OS) []Finding { return checkerOf(configfiles.Plan{}).verifySudoRules(o.Context(), sudo) }
	}
	const accepts, refuses = "/usr/bin/true", "/usr/bin/false"
	ostest.Run(t, ostest.Cases{
		"classic: cvtsudoers fails": afterChange(with(sudoers.Tools{Visudo: accepts, Cvtsudoers: refuses}),
			func(o *ostest.OS) {
				_, err := allSudoers(o.Context(), sudoers.Tools{Cvtsudoers: refuses})
				o.WantError(err, refuses)
			}, "unread"),
		"classic: cvtsudoers is not given a device": func(o *ostest.OS) {
			o.Write(later, "@include /dev/zero\n")
			_, err := allSudoers(o.Context(), sudoers.Tools{Cvtsudoers: refuses})
			o.WantError(err, "/dev/zero")
		},
		"sudo-rs: rules of grants have no end": afterChange(with(sudoers.Tools{Basic: true, Visudo: accepts}),
			writing(allowAll, grant)),
		"sudo-rs: a refused line hides no rule": afterChange(with(sudoers.Tools{Basic: true, Visudo: refuses}),
			writing(allowAll, later), "sudoers_refused", "sudoers_rule_behind_deny"),
		"sudo-rs: a line that we cannot parse": afterChange(with(sudoers.Tools{Basic: true, Visudo: accepts}),
			writing("alice ALL=(\n", later), "unread"),
	})
}
