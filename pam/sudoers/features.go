package sudoers

import (
	"context"
	"fmt"

	"pim-ssh/broker/policy"
)

// UnknownSettings returns those settings of Defaults, such as "!intercept", that this machine's sudo does not have.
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

// CheckPatterns returns an error unless this sudo matches each wildcard pattern as classic sudo does.
//
// sudo-rs (t.Basic) supports at most a trailing *. A version that accepts a * in the middle of an argument supports no
// wildcards at all, and treats every * as a literal character.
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
