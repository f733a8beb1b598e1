package brokertest

import (
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Head returns the head for a new message from a user under the current policy.
func (d *Deployment) Head(kind statement.Kind, p statement.Person) statement.Head {
	return statement.Head{V: statement.Version, Kind: kind, Deployment: d.Chain.Deployment(), Policy: d.Chain.Ref(),
		Person: p, SignIn: d.signIns[p],
		Nonce: Nonce(), Created: d.Clock(), NotAfter: d.Clock() + 3600}
}

// SignRequest returns a signed request for a role on one host. If edit is not nil, it changes the request before signing.
func (d *Deployment) SignRequest(p statement.Person, role statement.RoleName, host statement.HostName,
	duration statement.Seconds, key ssh.Signer, edit func(*statement.Request)) statement.Proof {
	d.T.Helper()
	r := statement.Request{Head: d.Head(statement.KindRequest, p), Role: role, Hosts: []statement.HostName{host},
		Duration: duration,
		Reason:   "INC-42 replica lag", Expires: d.Clock() + 3600, Keys: []statement.Key{d.keyOf(key)}}
	if edit != nil {
		edit(&r)
	}
	slices.Sort(r.Hosts)
	return d.Sign(r, p)
}

// Approve returns a user's signed approval of a request. If edit is not nil, it changes the approval before signing.
func (d *Deployment) Approve(p statement.Person, request statement.Proof,
	edit func(*statement.Decision)) statement.Proof {
	d.T.Helper()
	decision := statement.Decision{Head: d.Head(statement.KindDecision, p), Request: request.Hash(),
		Verdict: statement.Approve}
	if edit != nil {
		edit(&decision)
	}
	return d.Sign(decision, p)
}

// Sign signs a message with the user's own key.
func (d *Deployment) Sign(b statement.Body, p statement.Person) statement.Proof {
	d.T.Helper()
	proof, err := statement.Sign(b, d.Keys[p])
	d.must(err)
	return proof
}

// Dossier returns a grant proof: a request for a role on one host, with the approvals of these users.
func (d *Deployment) Dossier(p statement.Person, role statement.RoleName, host statement.HostName,
	duration statement.Seconds, key ssh.Signer, approvers ...statement.Person) broker.Dossier {
	d.T.Helper()
	dossier := broker.Dossier{Request: d.SignRequest(p, role, host, duration, key, nil)}
	for _, a := range approvers {
		dossier.Decisions = append(dossier.Decisions, d.Approve(a, dossier.Request, nil))
	}
	return dossier
}

// Extension returns a grant proof that extends an existing grant on its first host, for the same user and role.
func (d *Deployment) Extension(of broker.Dossier, duration statement.Seconds, key ssh.Signer,
	edit func(*statement.Request), approvers ...statement.Person) broker.Dossier {
	d.T.Helper()
	return d.ExtensionBy(d.grantOf(of).Person, of, duration, key, edit, approvers...)
}

// ExtensionBy is like Extension, but lets any user make the request.
func (d *Deployment) ExtensionBy(p statement.Person, of broker.Dossier, duration statement.Seconds, key ssh.Signer,
	edit func(*statement.Request), approvers ...statement.Person) broker.Dossier {
	d.T.Helper()
	g := d.grantOf(of)
	dossier := broker.Dossier{Request: d.SignRequest(p, g.Role, g.Hosts[0], duration, key, func(r *statement.Request) {
		r.Extends = string(g.ID)
		r.At = g.Until
		if edit != nil {
			edit(r)
		}
	})}
	for _, a := range approvers {
		dossier.Decisions = append(dossier.Decisions, d.Approve(a, dossier.Request, nil))
	}
	return dossier
}

func (d *Deployment) grantOf(dossier broker.Dossier) broker.Grant {
	d.T.Helper()
	g, err := broker.Prove(d.Chain, dossier)
	d.must(err)
	return g
}

// Certificate returns the certificate that a broker would issue for a grant proof and a key. If edit is not nil, it
// changes the certificate before the CA signs it.
func (d *Deployment) Certificate(dossier broker.Dossier, key ssh.Signer, edit func(*ssh.Certificate)) *ssh.Certificate {
	d.T.Helper()
	c := &ssh.Certificate{CertType: ssh.UserCert, Key: key.PublicKey(), Serial: 7, KeyId: "alice",
		ValidPrincipals: []string{broker.StemOf(dossier.Request.Hash()).Principal()},
		ValidAfter:      uint64(Now() - 1), ValidBefore: uint64(Now() + 3600),
		Extensions: map[string]string{"permit-pty": ""}}
	if g, err := broker.Prove(d.Chain, dossier); err == nil {
		c.ValidAfter = uint64(g.From)
		c.ValidBefore = uint64(g.Until)
	}
	if edit != nil {
		edit(c)
	}
	d.must(signtest.SignCertificate(c, d.CA))
	return c
}
