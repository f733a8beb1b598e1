package policyfile

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
)

// Write formats a document as a policy.yaml that parses back to the same document. Every default is written out.
func Write(doc *policy.Document) string {
	y := &yamlText{}
	y.line(0, "version: 1")
	if doc.Name != "" {
		y.line(0, "name: %s", quoteText(doc.Name))
	}

	y.line(0, "people:")
	for _, name := range lists.SortedKeys(doc.People) {
		entry := doc.People[name]
		y.line(1, "%s: {keys: %s%s%s}", scalar(signed, name), flowList(signed, entry.Keys),
			when(entry.Account != "", ", account: "+scalar(signed, entry.Account)),
			subjectsText(entry.Subjects)+passkeysText(entry.Passkeys))
	}
	writeLists(y, "groups", doc.Groups)
	y.issuers(doc)

	y.line(0, "stewards: {threshold: %d, people: %s%s%s}", doc.Stewards.Threshold, flowList(signed, doc.Stewards.People),
		when(doc.Stewards.SecondFactor != policy.NoFactor, ", second_factor: "+string(doc.Stewards.SecondFactor)),
		when(doc.Stewards.Delay != 0, ", delay: "+duration(doc.Stewards.Delay)))
	y.line(0, "operators: %s", cmp.Or(flowList(signed, doc.Operators), "[]"))
	if doc.OperatorSecondFactor != policy.NoFactor {
		y.line(0, "operator_second_factor: %s", doc.OperatorSecondFactor)
	}
	y.line(0, "auditors: %s", cmp.Or(flowList(signed, append(text.Strings(doc.Auditors), text.Strings(doc.AuditorGroups)...)), "[]"))
	if len(doc.Blockers) > 0 {
		y.line(0, "blockers: %s", flowList(signed, doc.Blockers))
	}

	y.line(0, "brokers:")
	for _, name := range lists.SortedKeys(doc.Brokers) {
		y.line(1, "%s: %s", scalar(signed, name), BrokerEntry(doc.Brokers[name], func(s string) string { return scalar(signed, s) }))
	}

	y.breakglass(doc)
	y.alerts(doc)
	y.listedKeysOnly(doc)
	y.recordings(doc)
	y.page(doc)
	y.dailyBudget(doc)
	y.archive(doc)
	y.pools(doc)
	y.hostLabels(doc)
	writeLists(y, "host_addresses", doc.HostAddresses)

	for _, name := range startSection(y, "roles", doc.Roles) {
		y.line(1, "%s:", scalar(signed, name))
		for _, line := range signed.role(doc.Roles[name]) {
			y.line(2, "%s", line)
		}
	}
	return y.String()
}

// startSection writes a top-level key unless its mapping is empty. It returns the names to write under it, sorted.
func startSection[K ~string, V any](y *yamlText, key string, values map[K]V) []K {
	if len(values) > 0 {
		y.line(0, "%s:", key)
	}
	return lists.SortedKeys(values)
}

func writeLists[K, V ~string](y *yamlText, key string, lists map[K][]V) {
	for _, name := range startSection(y, key, lists) {
		y.line(1, "%s: %s", scalar(signed, name), flowList(signed, lists[name]))
	}
}

// breakglass writes the console and breakglass keys.
func (y *yamlText) breakglass(doc *policy.Document) {
	if doc.Console != policy.ConsoleOpens {
		y.line(0, "console: %s", doc.Console)
	}
	b := doc.Breakglass
	if b == nil {
		return
	}

	y.line(0, "breakglass:")
	y.line(1, "needed: %d", b.Needed)
	y.line(1, "custodians:")
	for _, name := range lists.SortedKeys(b.Custodians) {
		y.line(2, "%s: %s", scalar(signed, name), scalar(signed, b.Custodians[name]))
	}
	y.line(1, "longest: %s", duration(b.Longest))
	y.line(1, "delay: %s", duration(b.Delay))
}

func (y *yamlText) alerts(doc *policy.Document) {
	for _, rule := range startSection(y, "alerts", doc.Alerts) {
		var given []string
		if severity := doc.Alerts[rule].Severity; severity != "" {
			given = append(given, "severity: "+string(severity))
		}
		if threshold := doc.Alerts[rule].Threshold; threshold != 0 {
			given = append(given, "threshold: "+rule.ThresholdText(threshold))
		}
		y.line(1, "%s: {%s}", rule, strings.Join(given, ", "))
	}
}

// yamlText builds YAML from indented lines.
type yamlText struct{ strings.Builder }

func (y *yamlText) line(depth int, format string, args ...any) {
	y.WriteString(strings.Repeat("  ", depth) + fmt.Sprintf(format, args...) + "\n")
}

// style is one of two ways to write the same YAML.
type style int

const (
	signed style = iota // for printing a signed policy: every name is quoted
	byHand              // for a file that users edit: as short as possible
)

// scalar formats a string as YAML, with quotes so that values such as on, no and 1 remain strings.
func scalar[T ~string](s style, word T) string {
	if s == byHand {
		return Word(word)
	}
	return strconv.Quote(string(word))
}

// flowList writes "[a, b]"; "" for an empty list.
func flowList[T ~string](s style, items []T) string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = scalar(s, item)
	}
	return when(len(words) > 0, "["+list(words)+"]")
}

// flowMap writes "{a: b, c: d}".
func flowMap[K ~string](s style, values map[K]string) string {
	var pairs []string
	for _, key := range lists.SortedKeys(values) {
		pairs = append(pairs, scalar(s, key)+": "+scalar(s, values[key]))
	}
	return "{" + list(pairs) + "}"
}

// block writes a value as indented lines below its key.
func block(lines []string) string { return when(len(lines) > 0, "\n  "+strings.Join(lines, "\n  ")) }
