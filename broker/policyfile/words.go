package policyfile

import (
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

func list[T ~string](members []T) string { return text.Join(members, ", ") }

// duration formats a duration as in policy.yaml, and zero as "".
func duration(d statement.Seconds) string { return when(d != 0, d.TextInOneUnit()) }

// when returns the given string if the condition is true, and otherwise "".
func when(holds bool, words string) string {
	if !holds {
		return ""
	}
	return words
}
