package policyfile

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/statement"
)

// OperatorExposure is what one stolen key of an operator could do. `policy check` prints it with -o json.
type OperatorExposure struct {
	exposure.OperatorKey `json:",embed"`
	Lines                []string `json:"says"`
}

// OperatorExposures returns what each operator's keys could do from now on.
func OperatorExposures(doc *policy.Document, now statement.Time) (all []OperatorExposure) {
	for _, o := range exposure.Of(doc, now).OperatorKeys() {
		all = append(all, OperatorExposure{o, withoutEmpty(operatorKeyTexts(doc, o, exposure.OperatorKey{})...)})
	}
	return all
}

// OperatorLine is one sentence that says what an attacker could do with an operator's stolen key. It also lists the
// operators for whom the sentence is true.
type OperatorLine struct {
	Operators []statement.Person
	Text      string
	rank      int
}

// OperatorLines describes what an attacker could do with each operator's stolen key, worst first. If a sentence is true
// for several operators, they share one line.
//
// If an operator has both ordinary keys and a security key, the lines about the security key mention only what the
// ordinary keys cannot do.
func OperatorLines(doc *policy.Document, now statement.Time) (lines []OperatorLine) {
	keyFiles := map[statement.Person]exposure.OperatorKey{}
	for _, o := range exposure.Of(doc, now).OperatorKeys() {
		for rank, sentence := range operatorKeyTexts(doc, o, keyFiles[o.Person]) {
			if i := slices.IndexFunc(lines, func(l OperatorLine) bool { return l.Text == sentence }); i >= 0 {
				lines[i].Operators = append(lines[i].Operators, o.Person)
			} else if sentence != "" {
				lines = append(lines, OperatorLine{[]statement.Person{o.Person}, sentence, rank})
			}
		}
		// Remember what this operator's ordinary keys can do, so that it is not repeated for their security keys. This
		// relies on OperatorKeys returning the ordinary keys first.
		keyFiles[o.Person] = o
	}
	slices.SortStableFunc(lines, func(a, b OperatorLine) int { return a.rank - b.rank })
	return lines
}

// operatorKeyTexts describes what an attacker could do with the stolen key o. To avoid repetition, pass the same
// operator's ordinary key as "weaker": anything that this key can do too is left out. With a zero "weaker", nothing is
// left out.
//
// Each kind of sentence has a fixed index in the result, worst first. A sentence that does not apply is "".
func operatorKeyTexts(doc *policy.Document, o, weaker exposure.OperatorKey) []string {
	could := func(joint string, actions ...string) string {
		key := "any stolen key"
		words := strings.Join(withoutEmpty(actions...), joint)
		if o.SecurityKey {
			key = "a stolen security key and PIN"
		}
		return when(words != "", key+" could "+words)
	}

	delay := doc.Stewards.Delay
	changes := when(o.ChangesPolicy && !weaker.ChangesPolicy,
		when(delay != 0, "unless a steward stops it within "+delay.Text()+", ")+
			could("", "change the policy alone, and so obtain any access"))
	if o.ChangesPolicy && delay == 0 {
		return []string{changes}
	}

	manages := func(how exposure.Management, condition string) string {
		return when(o.Manages == how && weaker.Manages != how,
			condition+could("", "enrol and remove hosts, redirect ssh, change the cluster and reset TOTP"))
	}
	further := func(roles, known []statement.RoleName) []statement.RoleName {
		isKnown := func(role statement.RoleName) bool { return slices.Contains(known, role) }
		return lists.Drop(roles, isKnown)
	}

	opens := further(o.Opens, weaker.Opens)
	asks := further(o.Asks, weaker.Asks)
	approves := further(o.Approves, weaker.Approves)
	basics := when(o.Reads && !weaker.Reads, "read the audit log")
	if weaker.Person == "" {
		basics = "block any user, revoke any grant and" + when(!o.Reads, ", with an admin grant,") +
			" read the audit log"
	}

	return []string{
		changes,
		could("", when(len(opens) > 0, "obtain "+theRoles(opens)+" alone")),
		manages(exposure.ManagesAlone, ""),
		manages(exposure.ManagesWithGrant, "with an operator grant or compromised brokers, "),
		could("; ", when(o.Restores && !weaker.Restores, "sign a restore, which ends all access"),
			when(o.Unblocks && !weaker.Unblocks, "unblock other users"),
			when(o.StopsRevisions && !weaker.StopsRevisions, "stop a waiting revision")),
		could("", basics),
		could(", and ", when(len(asks) > 0, "request "+someRoles(asks)),
			when(len(approves) > 0, "give one approval for "+someRoles(approves))),
	}
}

func withoutEmpty(lines ...string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}
