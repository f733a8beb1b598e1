package server

import (
	"net/http"
	"net/netip"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// hostStreams has the newest stream of each host, by its identity: the channel that tells it of a copy.
type hostStreams struct{ byIdentity sync.Map }

func (h *hostStreams) add(identity statement.Key) (copyAt chan netip.Addr, remove func()) {
	copyAt = make(chan netip.Addr, 1)
	h.byIdentity.Store(identity, copyAt)
	return copyAt, func() { h.byIdentity.CompareAndDelete(identity, copyAt) }
}

// identityUse answers an agent that starts. An open stream with its identity belongs to another machine, or is left
// from before a power cut. The stream is ended, and only a running machine opens it again.
func (s *Server) identityUse(_ http.ResponseWriter, r *http.Request) (any, error) {
	identity, shown := hostKey(r)
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if !shown || err != nil {
		return nil, broker.Refusef(broker.Denied, "pim-hostd enrol TOKENFILE", "the caller did not present a host "+
			"key as its TLS certificate")
	}
	stream, open := s.hostStreams.byIdentity.LoadAndDelete(identity)
	if open {
		stream.(chan netip.Addr) <- from.Addr()
	}
	return api.IdentityUse{InUse: open}, nil
}
