package policyfile

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/exposure"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// OperatorExposure is what one stolen key of an operator could do. `policy check` prints it with -o json.
type OperatorExposure struct {
	exposure.OperatorKey `json:",embed"`
	Lines                []string `json:"says"`
}

// OperatorExposures returns what each operator's keys could do from now on.
func OperatorExposures(doc *policy.Document, now statement.Time) (all []OperatorExposure) {
	for _, o := range exposure.Of(doc, now).OperatorKeys() {
		could := "a stolen key file could "
		if o.SecurityKey {
			could = "a stolen security key with its PIN could "
		}
		all = append(all, OperatorExposure{o, each(could, operatorKeyTexts(doc, o))})
	}
	return all
}

func operatorKeyTexts(doc *policy.Document, o exposure.OperatorKey) []string {
	const changes = "change the policy alone, and so obtain any access"
	delay := doc.Stewards.Delay
	if o.ChangesPolicy && delay == 0 {
		return []string{changes}
	}
	const manages = "enrol and remove hosts, and so redirect ssh to another machine; change the cluster; reset TOTP"
	lines := []string{
		when(o.ChangesPolicy, changes+", unless a steward stops the revision within "+text.Duration(delay)),
		when(len(o.Opens) > 0, "obtain "+list(o.Opens)+" alone"),
		when(len(o.Asks) > 0, "request "+list(o.Asks)+"; someone else must still approve"),
		when(len(o.Approves) > 0, "give one approval for "+list(o.Approves)),
		when(o.Manages == exposure.ManagesAlone, manages),
		when(o.Manages == exposure.ManagesWithGrant, manages+" (only with a grant for an operator role, or with "+
			"compromised brokers)"),
		"block any user and revoke any grant" + when(o.Restores, "; sign a restore, which ends all access") +
			when(o.Unblocks, "; unblock other users") + when(o.StopsRevisions, "; stop a waiting revision"),
	}
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}
