package hostverify

import (
	"errors"
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
)

// Claim is an enrolment whose signatures are valid, but could be anybody's. Verify checks that the signers are
// authorised. The steps are separate so that callers can cache the costly signature check across policy changes.
type Claim struct {
	proof     statement.Proof
	enrolment statement.Enrolment
	token     Token
}

// OpenEnrolment checks the signatures of an enrolment and of its token, and that both are for the same host.
func OpenEnrolment(p statement.Proof) (Claim, error) {
	enrolment, _, err := statement.OpenAs[statement.Enrolment](p)
	if _, isOther := err.(statement.OtherKindError); isOther {
		return Claim{}, errors.New("it is not an enrolment")
	}
	if err != nil {
		return Claim{}, err
	}
	token, signed, err := statement.OpenAs[statement.HostToken](enrolment.Token)
	if err != nil {
		return Claim{}, err
	}
	return Claim{p, enrolment, Token{token, signed}}, nil
}

// Unverified returns what the enrolment and its token claim.
func (c Claim) Unverified() (statement.Enrolment, statement.HostToken) {
	return c.enrolment, c.token.body
}

// ErrNotPinned means that a host was enrolled with a former operator's key, and is missing from the stewards' list of
// that operator's genuine hosts (see policy.Pin).
var ErrNotPinned = errors.New("a former operator's key signed it, and the stewards have not pinned it")

// Host is a host whose enrolment passed Verify. The enrolment is certainly genuine only if Doubt returns nil.
type Host struct {
	claim  Claim
	labels map[string]string // the host's labels under the newest policy revision
	doubt  error
}

// Verify checks that an operator or a pool admitted the host, under the policy revision that the host's token names.
//
// isKnown says that the caller has verified this machine before. A known machine stays trusted after its operator has
// left, or after its cloud provider has replaced the key that signed its token.
func (c Claim) Verify(t Trust, isKnown bool) (Host, error) {
	token := c.token.body
	switch {
	case token.Name == "":
		return Host{}, errors.New("it is not an enrolment")
	case token.Deployment != t.Chain.Deployment():
		return Host{}, errors.New("its token is for another deployment")
	case t.Chain.Place(token.Policy) != policy.Known:
		return Host{}, fmt.Errorf("its token refers to a policy revision %d that does not belong to this deployment",
			token.Policy.Revision)
	}

	check := c.checkOperator
	if token.Pool != "" {
		check = c.checkPool
	}
	doubt, err := check(t, isKnown)
	if err != nil {
		return Host{}, err
	}
	return Host{c, LabelsUnder(t.Chain, t.newest(), token), doubt}, nil
}

func (c Claim) checkOperator(t Trust, isKnown bool) (doubt, err error) {
	if isKnown && t.OperatorChecked {
		return nil, nil
	}

	token := c.token.body
	then := t.Chain.Until(token.Policy.Revision).Current()
	if err := mfa.CheckOperator(then, c.token.opened); err != nil {
		return nil, err
	}
	if c.token.checkSigner(then) != nil {
		return nil, fmt.Errorf("its token is signed by %s, who was not an operator with the key %s", token.Person,
			c.token.Signer().Fingerprint())
	}
	if err := poolenrol.CheckOutside(then, token); err != nil || isKnown {
		return nil, err
	}

	switch t.whenLogged(c.proof).BackingOfSigner(c.proof, c.token.Signature(), token.Policy.Revision) {
	case policy.Backed:
		return nil, nil
	case policy.Unpinned:
		return errors.New("its enrolment token was signed by a former operator's key; stewards can confirm the " +
			"host with pim-ssh policy sign --pin-hosts"), nil
	default:
		return nil, ErrNotPinned
	}
}

func (c Claim) checkPool(t Trust, isKnown bool) (doubt, err error) {
	token := c.token.body
	admitted := t.Chain.Until(token.Policy.Revision)
	if t.CurrentPools {
		admitted = t.Chain
	}
	if err := c.token.checkSigner(admitted.Current()); err != nil || isKnown {
		return nil, err
	}

	if c.token.checkSigner(t.whenLogged(c.proof).Current()) != nil {
		doubt = fmt.Errorf("pool %s no longer accepts its token, so the token could have been signed at any time", token.Pool)
	}
	if err = c.token.checkProvider(admitted); err == nil || c.token.checkProvider(t.Chain) == nil {
		return doubt, nil
	}

	for _, span := range t.Chain.Spans(admitted.Ref().Revision, policy.TopicIssuers, policy.TopicPools) {
		revision := span.First
		if c.token.checkProvider(t.Chain.Until(revision)) == nil {
			return doubt, nil
		}
		if len(t.LoggedKeys) > 0 && c.token.checkProvider(t.withLoggedKeys(revision)) == nil {
			return fmt.Errorf("the brokers report that the key which signed its token belonged to %s, but this is unverified",
				token.SignIn.Issuer), nil
		}
	}
	return nil, err
}

// LabelsUnder returns a host's labels under a revision. A host keeps its labels when its pool leaves the policy.
func LabelsUnder(c policy.Chain, revision uint64, token statement.HostToken) map[string]string {
	for doc := range c.Until(revision).Versions(1, policy.TopicPools) {
		if _, hasPool := doc.Pools[token.Pool]; hasPool || token.Pool == "" {
			return doc.LabelsOf(token.Name, token.Pool, token.Labels)
		}
	}
	return nil
}

// Name returns the host's name.
func (h Host) Name() statement.HostName { return h.claim.enrolment.Host }

// Identity returns the key that signs the host's reports and recordings.
func (h Host) Identity() statement.Key { return h.claim.enrolment.Identity }

// Enrolment returns what the host signed.
func (h Host) Enrolment() statement.Enrolment { return h.claim.enrolment }

// Token returns the host's enrolment token, with the labels replaced by the host's labels under the newest revision.
func (h Host) Token() Token {
	token := h.claim.token
	token.body.Labels = h.labels
	return token
}

// Doubt returns an error that explains how brokers could have forged the enrolment, or nil if they could not have.
func (h Host) Doubt() error {
	if h.Name() == "" {
		return errNoHost
	}
	return h.doubt
}

var errNoHost = errors.New("the host has no verified enrolment")
