package web

import (
	"net/url"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// termsForm is the fields that a new request and an extension have in common.
type termsForm struct {
	Role      policy.Role
	Durations []durationChoice
	Code      codeField
	Typed     url.Values
}

func newTermsForm(role policy.Role, typed url.Values) termsForm {
	chosen := typed.Get("for")
	if d, err := cli.ParseDuration(chosen); err != nil || d > role.Longest {
		chosen = role.Default.Text()
	}
	return termsForm{role, durationChoices(role.Longest, chosen, role.Default, role.Longest), newCodeField(role, role.Factors.Ask), typed}
}

type durationChoice struct {
	Value, Words string
	IsChosen     bool
}

// durationChoices returns the options for a drop-down menu of durations. They are some common values, the currently
// selected value (chosen), and the values in more. Anything above longest is left out.
func durationChoices(longest statement.Seconds, chosen string, more ...statement.Seconds) (choices []durationChoice) {
	const minute, hour = 60, 3600
	before, _ := cli.ParseDuration(chosen) // an error gives 0, which is filtered out below
	all := append([]statement.Seconds{before, 5 * minute, 15 * minute, 30 * minute, hour, 2 * hour, 4 * hour, 8 * hour, 24 * hour}, more...)
	for _, d := range lists.SortedSet(all) {
		if 0 < d && d <= longest {
			choices = append(choices, durationChoice{d.Text(), requestview.DurationWords(d), d == before})
		}
	}
	return choices
}

// codeField says whether a form asks for a TOTP code.
type codeField struct {
	Wanted bool
	// Fresh is a duration such as "15m". A user who entered a TOTP code within that time may leave the field empty. It
	// is "" if a code is always required.
	Fresh string
}

func newCodeField(role policy.Role, factor policy.FactorKind) codeField {
	field := codeField{Wanted: factor == policy.TOTP}
	if role.Factors.Fresh > 0 {
		field.Fresh = role.Factors.Fresh.Text()
	}
	return field
}
