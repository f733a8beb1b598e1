package hostverify_test

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Anyone can name a revision from before the requirement, so only what the stewards pinned is valid without MFA.
func TestThreat_HostEnrolledWithoutRequiredMFAIsValidOnlyIfStewardsListIt(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) { brokertest.AddSecurityKeys(doc, "dave") })
	plain := d.Keys["dave"]
	pin := brokertest.SecurityKey("dave")
	touch := pin.WithFlags(signtest.Presence)
	enrol := func(operator ssh.Signer) statement.Proof {
		body, signers := d.DraftEnrolment(d.HostTokenBy("dave", operator, "db1", nil, nil), "db1", brokertest.Key(t))
		return must(statement.Sign(body, signers...))
	}
	pinnedPlain := enrol(plain)
	pinnedTouch := enrol(touch)
	latePlain := enrol(plain)
	lateTouch := enrol(touch)
	latePIN := enrol(pin)
	d.AdoptPolicy(d.SignPolicyWith(d.NextPolicy(func(doc *policy.Document) {
		brokertest.RequireAdminFactor(doc, policy.SecurityKey)
		doc.Pins = map[statement.Key][]policy.Pin{signtest.Public(plain): {policy.PinOf(pinnedPlain)},
			signtest.Public(pin): {policy.PinOf(pinnedTouch)}}
	}), pin))
	for name, c := range map[string]struct {
		enrolment statement.Proof
		isGenuine bool
	}{
		"pinned, by a plain key":               {pinnedPlain, true},
		"pinned, without the PIN":              {pinnedTouch, true},
		"an old revision, with the PIN":        {latePIN, true},
		"an old revision, by a plain key":      {latePlain, false},
		"an old revision, without the PIN":     {lateTouch, false},
		"the newest revision, with the PIN":    {enrol(pin), true},
		"the newest revision, by a plain key":  {enrol(plain), false},
		"the newest revision, without the PIN": {enrol(touch), false},
	} {
		host, err := must(hostverify.OpenEnrolment(c.enrolment)).Verify(hostverify.Trust{Chain: d.Chain}, false)
		if (err == nil) != c.isGenuine || (c.isGenuine && host.Doubt() != nil) {
			t.Errorf("%s: %v, with the doubt %v", name, err, host.Doubt())
		}
	}
}

func TestEnrolmentTokenRequiresOperatorMFA(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.AddSecurityKeys(doc, "dave")
		doc.V = 6
		doc.OperatorSecondFactor = policy.SecurityKey
	})
	for i, operator := range []ssh.Signer{brokertest.SecurityKey("dave"), d.Keys["dave"]} {
		body, _ := d.DraftEnrolment(d.HostTokenBy("dave", operator, "db1", nil, nil), "db1", brokertest.Key(t))
		token, err := hostverify.VerifyToken(d.Chain, body.Token)
		if withMFA := i == 0; (err == nil) != withMFA || token.Signature().Verified != withMFA {
			t.Errorf("with MFA: %v: signed by %+v, %v", withMFA, token.Signature(), err)
		}
	}
}
