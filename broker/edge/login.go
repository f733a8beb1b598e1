package edge

import (
	"crypto/subtle"
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// login answers whoever knows the whole hash of a request. Anybody else learns only the policy's revision, which is
// public.
func (s *Server) login(_ http.ResponseWriter, r *http.Request) (any, error) {
	hash, err := statement.ParseHash(r.PathValue("hash"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	name := statement.HostName(r.PathValue("host"))
	var answer api.Login
	err = s.cluster.View(r.Context(), func(state *fsm.State) {
		answer.Policy = state.Chain().Ref()
		found, _ := state.Request(broker.StemOf(hash).Request())
		if found.Grant == nil || subtle.ConstantTimeCompare(found.Grant.Request[:], hash[:]) != 1 ||
			!slices.Contains(found.Grant.Hosts, name) {
			return
		}
		host, _ := state.Host(name)
		answer.Phase, answer.Token = found.Grant.Phase(s.now()), host.Token
	})
	return answer, err
}
