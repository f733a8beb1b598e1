package policyfile

import (
	"strconv"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

func texts[T ~string](list []T) []string {
	words := make([]string, len(list))
	for i, member := range list {
		words[i] = string(member)
	}
	return words
}

// list writes "a, b".
func list[T ~string](members []T) string { return strings.Join(texts(members), ", ") }

// count writes "1 steward" or "2 stewards".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// duration writes seconds as policy.yaml has them; "" for none.
func duration(d statement.Seconds) string { return when(d != 0, text.DurationInOneUnit(d)) }

// when returns the words if a condition holds, else "".
func when(holds bool, words string) string {
	if !holds {
		return ""
	}
	return words
}
