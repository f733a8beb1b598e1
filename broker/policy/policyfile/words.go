package policyfile

import (
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

func texts[T ~string](list []T) []string { return text.Strings(list) }

func list[T ~string](members []T) string { return text.Join(members, ", ") }

func count(n int, noun string) string { return text.Count(n, noun) }

// duration formats a duration as in policy.yaml, and zero as "".
func duration(d statement.Seconds) string { return when(d != 0, text.DurationInOneUnit(d)) }

// when returns the given string if the condition is true, and otherwise "".
func when(holds bool, words string) string {
	if !holds {
		return ""
	}
	return words
}
