package server

import (
	"net/http"

	"pim-ssh/broker/api"
)

// setup answers GET /v1/setup. It tells whoever holds this broker's join code which deployment the broker belongs to.
// It works without a leader, because the broker may not have joined its cluster yet.
func (s *Server) setup(http.ResponseWriter, *http.Request) (any, error) {
	own := s.ownStatus()
	return api.Setup{Name: own.Name, Identity: own.Identity, CA: own.CA, Log: own.Log,
		Deployment: s.member.Chain().Deployment(), Disk: own.Disk}, nil
}
