package sudoers

import (
	"context"
	"fmt"

	"pim-ssh/broker/policy"
)

// UnknownSettings takes settings for a sudoers Defaults line, such as "!intercept", and returns those that this
// machine's sudo does not support.
func (t Tools) UnknownSettings(ctx context.Context, settings []string) ([]string, error) {
	all := ""
	for _, setting := range settings {
		all += "Defaults " + setting + "\n"
	}
	if known, err := t.understands(ctx, all); known || err != nil {
		return nil, err
	}

	var unknown []string
	for _, setting := range settings {
		known, err := t.understands(ctx, "Defaults "+setting+"\n")
		if err != nil {
			return nil, err
		}
		if !known {
			unknown = append(unknown, setting)
		}
	}
	return unknown, nil
}

// CheckPatterns returns an error if this machine's sudo would interpret the wildcards in any of the command patterns
// differently from classic sudo.
//
// Depending on its version, sudo-rs (t.Basic) supports either a trailing * or no wildcards at all. To tell which, we
// have visudo check a rule that contains a*z. Only a version without wildcards accepts that, because it treats * as an
// ordinary character.
func (t Tools) CheckPatterns(ctx context.Context, patterns []policy.Pattern) error {
	if !t.Basic || len(patterns) == 0 {
		return nil
	}
	asLetters, err := t.understands(ctx, "nobody ALL=(root) /bin/true a*z\n")
	if err != nil {
		return err
	}
	for _, p := range patterns {
		if asLetters || !p.OnlyLastStar() {
			return fmt.Errorf("this version of sudo does not support the wildcards in %q", p)
		}
	}
	return nil
}
