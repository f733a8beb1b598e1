package mfa_test

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var (
	plain   = statement.Signer{Key: signtest.Public(signtest.Ed25519("dave"))}
	touched = statement.Signer{Key: signtest.Public(signtest.SecurityEd25519("dave")), Presence: true}
	withPIN = statement.Signer{Key: touched.Key, Presence: true, Verified: true}
)

func TestRoleThatRequiresASecurityKeyAlsoRequiresItsPIN(t *testing.T) {
	for name, c := range map[string]struct {
		required policy.FactorKind
		signer   statement.Signer
		passes   bool
	}{
		"nothing is required":     {policy.NoFactor, plain, true},
		"brokers check TOTP":      {policy.TOTP, plain, true},
		"a plain key":             {policy.SecurityKey, plain, false},
		"a touch alone":           {policy.SecurityKey, touched, false},
		"a touch and the PIN":     {policy.SecurityKey, withPIN, true},
		"an unknown MFA is unmet": {"iris", withPIN, false},
	} {
		request := mfa.CheckRequest(c.required, c.signer, "root")
		approval := mfa.CheckMessage(c.required, statement.Opened{Body: statement.Decision{},
			Signers: []statement.Signer{c.signer}})
		if (request == nil) != c.passes || (approval == nil) != c.passes {
			t.Errorf("%s: request: %v; approval: %v", name, request, approval)
		}
	}
}

func TestSensitiveAdminMessagesRequireAdminMFA(t *testing.T) {
	const ofOperators, ofStewards = policy.SecurityKeyTouch, policy.SecurityKey
	doc := &policy.Document{OperatorSecondFactor: ofOperators, Stewards: policy.Stewards{SecondFactor: ofStewards}}
	for name, c := range map[string]struct {
		body statement.Body
		want policy.FactorKind
	}{
		"an operator's host token": {statement.HostToken{}, ofOperators},
		"a pool's host token":      {statement.HostToken{Pool: "web"}, policy.NoFactor},
		"a host's removal":         {statement.Removal{}, ofOperators},
		"resetting somebody's MFA": {statement.Factor{Action: statement.ResetFactor}, ofOperators},
		"any other change of MFA":  {statement.Factor{}, policy.NoFactor},
		"a block":                  {statement.Block{}, policy.NoFactor},
		"lifting a block":          {statement.Block{Lift: true}, ofStewards},
		"lifting a subject's":      {statement.SubjectBlock{Lift: true}, ofStewards},
		"a revocation":             {statement.End{}, policy.NoFactor},
	} {
		if got := mfa.RequiredOfAdmin(doc, c.body); got != c.want {
			t.Errorf("%s needs %q, want %q", name, got, c.want)
		}
	}
}

func TestAdminMFAErrorDistinguishesMissingKeyFromMissingPIN(t *testing.T) {
	doc := &policy.Document{OperatorSecondFactor: policy.SecurityKey}
	stewards := &policy.Document{Stewards: policy.Stewards{SecondFactor: policy.SecurityKey}}
	for signer, want := range map[statement.Signer]refusal.Code{
		plain: "admin-without-security-key", touched: "security-key-missing", withPIN: "",
	} {
		o := statement.Opened{Body: statement.Removal{}, Signers: []statement.Signer{signer}}
		for _, err := range []error{mfa.CheckAdmin(doc, o), mfa.CheckOperator(doc, o), mfa.CheckSteward(stewards, o)} {
			if codeOf(err) != want {
				t.Errorf("%+v: got %v, want %q", signer, err, want)
			}
		}
	}
}

func codeOf(err error) refusal.Code {
	if err == nil {
		return ""
	}
	return refusal.ReasonOf(err).Code
}
