package summary

import (
	"math"
	"regexp"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/event"
)

// Reason returns the reason given in an event. To stay compatible with the JSON output of release 0.1.0, it returns ""
// for the kinds of event that had no "why" field there.
func Reason(ev event.Event) string {
	switch ev.(type) {
	case nil, *event.RequestWithdrawn, *event.GrantReturned, *event.RenewalAsked, *event.FactorReset, *event.HostReported:
		return ""
	}
	return Of(ev).Why
}

// foreignKey matches the refusal of a message whose signing key is not the user's (code "key-foreign"). It has to match
// the text, because rules version 4 logged no refusal codes. Do not reword the pattern: this exact text is in audit
// logs written by release 0.1.0.
var foreignKey = regexp.MustCompile(`the \w+ statement names (\S+) but key (\S+) is not theirs`)

// EndReason explains why the brokers ended a request or a grant.
//
// It rewords one reason, "key-foreign", which says that the signing key is not the user's and so sounds like a forgery.
// The signature was accepted earlier, so the real cause must be that a policy change removed the key.
func EndReason(why broker.Reason) string {
	worded := why.WordedBy(math.MaxInt, map[broker.Code]broker.Wording{
		"key-foreign": {Text: "a policy change removed {person} or their key {key}"}})
	return foreignKey.ReplaceAllString(worded.Text, "a policy change removed $1 or their key $2")
}

// policyCause matches the revocation reasons that result from a policy change, such as "not-eligible". It matches both
// reason codes and message text, because events logged under rules version 4 have no codes.
var policyCause = text.LazyRegexp(`^(approval|not-eligible|role-|admin-role-|labels-|own-account-|reason-|ticket-|touch-|` +
	`window-empty|\d+ more approvals needed)`)

func revocationReason(e *event.GrantRevoked) string {
	switch {
	case e.Proof != nil:
		return e.Why.String()
	case e.Person == "" && policyCause().MatchString(string(e.Why.Code)+e.Why.Text):
		return "the policy changed: " + EndReason(e.Why)
	}
	return EndReason(e.Why)
}
