package storage

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
)

// HostUnder returns this host with the labels that the given policy assigns to it.
//
// If the policy no longer has the host's pool, or the pool no longer allows the host's name, it returns an error. The
// returned host then keeps its last labels. Dropping them would be unsafe: roles that select by label would no longer
// apply to the host, so their accounts would stop requiring a grant.
func (e Enrolment) HostUnder(chain policy.Chain) (host broker.Host, outside error) {
	host = e.Host
	if e.TokenBody.Pool == "" {
		host.Labels = chain.Current().LabelsOf(host.Name, "", e.TokenBody.Labels)
		return host, nil
	}

	for doc := range chain.Versions(1, policy.TopicPools) {
		_, err := poolenrol.Find(doc, e.TokenBody.Pool, host.Name)
		if err == nil {
			host.Labels = doc.LabelsOf(host.Name, e.TokenBody.Pool, nil)
			break
		}
		if outside == nil {
			outside = err
		}
	}
	return host, outside
}

// ReplaceToken saves a new enrolment token for a host in a pool, and keeps the host's identity key and other state. The
// token must be for the same pool. If brokers have already accepted the host, the token must have the same host name
// too.
func (s *AgentDir) ReplaceToken(data []byte) error {
	old, err := s.LoadEnrolment()
	if err != nil {
		return err
	}

	next, err := checkTokenFile(data)
	token := next.TokenBody
	switch {
	case err != nil:
		return err
	case token.Pool == "" || token.Pool != old.TokenBody.Pool || next.Chain.Place(old.Chain.Ref()) != policy.Known:
		return errors.New("the new token is for a different pool or an older policy")
	case s.Has(EnrolledFile) && (token.AdmittedAt() < old.Host.Admitted || token.Name != old.Host.Name):
		return errors.New("the new token is for a different host")
	}
	return s.putEnrolment(next)
}
