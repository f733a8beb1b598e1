package storage

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
)

// HostUnder returns this host with the labels that the given policy assigns to it.
//
// If the policy no longer has the host's pool, or the pool no longer allows its name, it returns the host's last labels
// together with an error. Without labels, roles would stop selecting the host, and its accounts would no longer require
// a grant.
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

// ReplaceToken gives a host in a pool a new token for that pool. The host keeps its identity and state. Once brokers
// have accepted its enrolment, it must also keep its name.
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
