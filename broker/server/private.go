package server

import (
	"crypto/hmac"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
)

// checkPolicyReader refuses a caller that is not a user and does not prove that it knows a revision's hash.
func (s *Server) checkPolicyReader(r *http.Request, chain policy.Chain) error {
	shown := r.Header.Get(api.HeaderKnows)
	for revision := range chain.Ref().Revision {
		wanted := api.ProveKnown(chain.Until(revision+1).Ref().Hash, s.identity)
		if hmac.Equal([]byte(shown), []byte(wanted.String())) {
			return nil
		}
	}

	switch {
	case r.Header.Get(api.HeaderProof) != "":
		return s.readAsCaller(r, func(personRead) error { return nil })
	case shown != "":
		return broker.Refusef(broker.Denied, "check the broker's address", "this broker does not belong to your deployment")
	}
	return broker.Refusef(broker.Denied, "upgrade this program to release 0.8.0 or later",
		"this deployment's policy is private, and programs before release 0.8.0 need an upgrade to read it")
}
