package server

import (
	"net/http"
	"net/netip"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// hostStreams maps each host's identity key to a channel of its newest stream. The channel receives the address of
// another machine that uses the same key.
type hostStreams struct{ byIdentity sync.Map }

func (h *hostStreams) add(identity statement.Key) (copyAt chan netip.Addr, remove func()) {
	copyAt = make(chan netip.Addr, 1)
	h.byIdentity.Store(identity, copyAt)
	return copyAt, func() { h.byIdentity.CompareAndDelete(identity, copyAt) }
}

// identityUse tells a starting agent whether a stream is already open with its identity key. Such a stream either
// belongs to a cloned machine or is left over from before a power cut. identityUse ends it, and only a running machine
// will reopen it.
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
