package server

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
)

// grant answers GET /v1/grants/{id}. If the caller holds the grant and it has not ended, the response includes SSH
// certificates. A key gets a certificate only once its CertificateIssued event is in the audit log.
//
// The certificates are signed after the state's lock is released, because the CA key may be on a slow device.
func (s *Server) grant(a personRead) (any, error) {
	found, err := a.find("grant", a.state.FindGrant, true)
	if err != nil {
		return nil, err
	}
	var issue []signer.Spec
	if a.signer.Owns(found.Requester()) && live(*found.Grant, a.now) && !a.byPasskey {
		issue = certificateSpecs(found)
		err = s.checkCA(a)
	}
	view := a.grantView(found)
	return afterUnlock(func() (any, error) { return s.withCertificates(view, issue) }), err
}

// granted returns the grant and the SSH certificates that a user's message has just produced, so that the response to
// that message can include them. On any error it returns nil, and the client fetches them in a separate call.
func (s *Server) granted(ctx context.Context, outcome fsm.Outcome) *api.GrantView {
	if outcome.Grant == "" {
		return nil
	}

	var view api.GrantView
	var issue []signer.Spec
	err := s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) {
		a := personRead{doc: state.Chain().Current(), now: s.now()}
		r, held := state.Request(outcome.Request)
		if !held || r.Grant == nil || !live(*r.Grant, a.now) || s.checkCA(a) != nil {
			return
		}
		view = a.grantView(r)
		issue = certificateSpecs(r)
		if len(r.Dossier.Certificates) > 0 {
			issue = slices.DeleteFunc(issue[len(issue)-1:],
				func(c signer.Spec) bool { return c.Serial != outcome.Index })
		}
	})
	if err != nil || len(issue) == 0 {
		return nil
	}
	signed, _ := s.withCertificates(view, issue)
	return signed
}

func (s *Server) withCertificates(view api.GrantView, issue []signer.Spec) (*api.GrantView, error) {
	for _, spec := range issue {
		line, err := signer.Sign(s.random, spec, s.ca)
		if err != nil {
			return nil, broker.Refusef(broker.Unavailable, "ask an operator to check this broker's CA key",
				"cannot sign the certificate: %w", err)
		}
		view.Certificates = append(view.Certificates,
			api.CertificateView{Key: spec.Key, Serial: spec.Serial,
				Certificate: strings.TrimSuffix(string(line), "\n")})
	}
	return &view, nil
}

// checkCA refuses to sign when the policy does not list this broker's CA, because no host would accept the certificate.
func (s *Server) checkCA(a personRead) error {
	key, err := statement.KeyOf(s.ca.PublicKey())
	if err != nil || !slices.Contains(a.doc.CAKeys(), key) {
		return broker.Refusef(broker.Unavailable, api.UnlistedCAHint, api.UnlistedCA)
	}
	return nil
}

// certificateSpecs describes the SSH certificates to sign for a grant: one for each of its committed CertificateIssued
// events.
func certificateSpecs(r fsm.Request) []signer.Spec {
	all := make([]signer.Spec, 0, len(r.Issued))
	for _, issued := range r.Issued {
		all = append(all, signer.Spec{
			Principal: r.Grant.Stem.Principal(), Key: issued.Key, From: r.Grant.From, Until: r.Grant.Until,
			Serial: issued.Serial, Extensions: r.Grant.Extensions(),
			KeyID: string(r.Grant.Person) + ":" + string(r.Grant.ID),
		})
	}
	return all
}
