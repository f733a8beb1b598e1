package generate

import (
	"bytes"
	"cmp"
	"reflect"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/statement"
)

// record tracks who really made each signature in a deployment. The model uses this instead of verifying signatures.
type record struct {
	parent     *record // the record of the deployment that this one was forked from, or nil
	signatures map[signedBytes]model.Signature
	tokens     map[string]string // the provider's public key that signed each token
}

// signedBytes identifies a signature. For a signature over the root of a batch, payload is zero, because the model
// decides which payloads it covers.
type signedBytes struct{ payload, signature statement.Hash }

func newRecord(parent *record) *record {
	return &record{parent, map[signedBytes]model.Signature{}, map[string]string{}}
}

func (r *record) signature(of signedBytes) model.Signature {
	if truth, isKnown := r.signatures[of]; isKnown || r.parent == nil {
		return truth
	}
	return r.parent.signature(of)
}

func (r *record) tokenSigner(token string) string {
	if signer, isKnown := r.tokens[token]; isKnown || r.parent == nil {
		return signer
	}
	return r.parent.tokenSigner(token)
}

// SignPayload signs any bytes in the namespace of a message kind, and records the signatures for the model.
func (d *Deployment) SignPayload(kind statement.Kind, payload []byte, keys ...Key) statement.Proof {
	p := statement.Proof{Payload: payload}
	hash := p.Hash()
	for _, k := range keys {
		signature := k.sign(kind, sshsig.HashSHA512, payload)
		p.Signatures = append(p.Signatures, signature)
		if k.isWeak {
			continue
		}
		hasFlags := k.Public.SecurityKey()
		d.record.signatures[signedBytes{hash, statement.HashOf(signature)}] = model.Signature{
			Key: string(k.Public), Namespace: namespaceOf(kind), Touched: hasFlags && k.Touch,
			Verified: hasFlags && k.PIN, Origin: k.Origin, Synced: k.Synced, Framed: k.Framed}
	}

	if d.OnSign != nil {
		d.OnSign(p)
	}
	return p
}

// Sign signs a message as the given actor, whether or not the message is valid. The body must be a pointer, such as
// *statement.Request.
//
// Sign first adds the actor's token, if any, to the message's header. It also adds the actor's name, unless the message
// is from a host.
func (d *Deployment) Sign(body any, by Actor, cosigners ...Key) statement.Proof {
	head := reflect.ValueOf(body).Elem().FieldByName("Head").Addr().Interface().(*statement.Head)
	if head.Host == "" {
		head.Person = by.Person
	}
	if by.Token != nil {
		head.SignIn = d.signToken(by.Token, head.Deployment, by.Key.Public)
	}
	p := d.SignPayload(cmp.Or(by.Namespace, head.Kind), encode(body), append([]Key{by.Key}, cosigners...)...)
	if by.Tamper != nil {
		return by.Tamper(p)
	}
	return p
}

// Head returns the header for a new message. It refers to the newest policy revision, and is valid for an hour from the
// given time.
func (d *Deployment) Head(kind statement.Kind, at statement.Time) statement.Head {
	return statement.Head{V: statement.Version, Kind: kind, Deployment: d.Chain.Deployment(), Policy: d.Chain.Ref(),
		Nonce: nonce(d.Rand), Created: at, NotAfter: at.Add(hour)}
}

// Signed translates a proof for the model. A signature that was not recorded for this payload becomes the zero
// Signature, which is invalid.
func (d *Deployment) Signed(p statement.Proof) model.Signed {
	s := model.Signed{Payload: p.Payload}
	hash := p.Hash()
	for _, signature := range p.Signatures {
		made := statement.HashOf(signature)
		s.Signatures = append(s.Signatures, cmp.Or(d.record.signature(signedBytes{hash, made}),
			d.record.signature(signedBytes{signature: made})))
	}
	if _, rest, hasToken := bytes.Cut(p.Payload, []byte(`"sign_in":{`)); hasToken {
		_, rest, _ = bytes.Cut(rest, []byte(`"token":"`))
		token, _, _ := bytes.Cut(rest, []byte(`"`))
		s.TokenSigner = d.record.tokenSigner(string(token))
	}
	return s
}

// GrantProof translates a grant proof for the model, leaving out the unsigned Ended field.
func (d *Deployment) GrantProof(dossier broker.Dossier) model.GrantProof {
	proof := model.GrantProof{Request: d.Signed(dossier.Request)}
	for _, p := range dossier.Decisions {
		proof.Decisions = append(proof.Decisions, d.Signed(p))
	}
	for _, p := range dossier.Certificates {
		proof.Certificates = append(proof.Certificates, d.Signed(p))
	}
	return proof
}

// Published returns the identity providers' signing keys (d.Fetched) in the form that package model uses.
func (d *Deployment) Published() model.Published {
	published := model.Published{}
	for _, set := range d.Fetched {
		for _, key := range set.Keys {
			published[set.From.URL] = append(published[set.From.URL], model.ProviderKey{ID: key.ID, Public: key.Public})
		}
	}
	return published
}
