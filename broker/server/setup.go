package server

import (
	"net/http"

	"pim-ssh/broker/api"
)

// setup answers GET /v1/setup, which tells the holder of this broker's join code which deployment has used it. It works
// without a leader, because a broker that has not joined its cluster yet has none.
func (s *Server) setup(http.ResponseWriter, *http.Request) (any, error) {
	own := s.ownStatus()
	return api.Setup{Name: own.Name, Identity: own.Identity, CA: own.CA, Log: own.Log,
		Deployment: s.member.Chain().Deployment(), Disk: own.Disk}, nil
}
