package storage

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
)

// HostUnder returns this host with the labels that it has under a policy. For a host of a pool, if the
// policy has no such pool or name any more, the error says so, and the host keeps its last labels: without them its
// accounts would open without a grant.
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

// ReplaceToken gives a host of a pool another token of that pool. It keeps its identity and all that it knows. Once
// brokers have taken it, it also keeps its name.
func (s *Spool) ReplaceToken(data []byte) error {
	old, err := s.LoadEnrolment()
	if err != nil {
		return err
	}
	next, err := checkTokenFile(data)
	switch token := next.TokenBody; {
	case err != nil:
		return err
	case token.Pool == "" || token.Pool != old.TokenBody.Pool || next.Chain.Place(old.Chain.Ref()) != policy.Known:
		return errors.New("the new token is for a different pool or an older policy")
	case s.Has(EnrolledFile) && (token.AdmittedAt() < old.Host.Admitted || token.Name != old.Host.Name):
		return errors.New("the new token is for a different host")
	}
	return s.putEnrolment(next)
}
