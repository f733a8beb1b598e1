package summary

import (
	"math"
	"regexp"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/text"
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

// foreignKey matches the text of the "key-foreign" refusal, because rules version 4 logged no refusal codes. Do not
// reword it: this text is in the audit logs of release 0.1.0.
var foreignKey = regexp.MustCompile(`the \w+ statement names (\S+) but key (\S+) is not theirs`)

// endReason explains why the brokers ended a request or a grant. It rewords the "key-foreign" refusal, which normally
// suggests a forged signature. Here the signature was accepted earlier, so the key must have been removed from the
// policy since.
func endReason(why broker.Reason) string {
	worded := why.WordedBy(math.MaxInt, map[broker.Code]broker.Wording{
		"key-foreign": {Text: "a policy change removed {person} or their key {key}"}})
	return foreignKey.ReplaceAllString(worded.Text, "a policy change removed $1 or their key $2")
}

// policyCause matches the refusals which show that a policy change has made a grant invalid. It matches refusal codes,
// and also message text, because rules version 4 logged no codes.
var policyCause = text.LazyRegexp(`^(approval|not-eligible|role-|admin-role-|labels-|own-account-|reason-|ticket-|touch-|` +
	`window-empty|\d+ more approvals needed)`)

func revocationReason(e *event.GrantRevoked) string {
	switch {
	case e.Proof != nil:
		return e.Why.String()
	case e.Person == "" && policyCause().MatchString(string(e.Why.Code)+e.Why.Text):
		return "the policy changed: " + endReason(e.Why)
	}
	return endReason(e.Why)
}
