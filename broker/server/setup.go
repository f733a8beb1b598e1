package server

import (
	"net/http"

	"pim-ssh/broker/api"
)

// setup answers GET /v1/setup with this broker's name, public keys, disk ID and deployment. It is meant for the user
// who is setting up the broker with its join code. It needs no leader, because the broker may not have joined its
// cluster yet.
func (s *Server) setup(http.ResponseWriter, *http.Request) (any, error) {
	own := s.ownStatus()
	return api.Setup{Name: own.Name, Identity: own.Identity, CA: own.CA, Log: own.Log, Seal: own.Seal,
		Deployment: api.ShownDeployment(s.member.Chain()), Disk: own.Disk}, nil
}
