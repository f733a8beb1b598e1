package server

import (
	"net/http"
	"net/netip"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// hostStreams helps to detect cloned machines. It maps each host's identity key to a channel that belongs to the host's
// newest open stream. If another machine starts with the same key, identityUse sends that machine's address on the
// channel.
type hostStreams struct{ byIdentity sync.Map }

func (h *hostStreams) add(identity statement.Key) (copyAt chan netip.Addr, remove func()) {
	copyAt = make(chan netip.Addr, 1)
	h.byIdentity.Store(identity, copyAt)
	return copyAt, func() { h.byIdentity.CompareAndDelete(identity, copyAt) }
}

// identityUse helps a starting agent find out whether its machine is a clone. It reports whether a stream is already
// open with the agent's identity key, and closes that stream.
//
// The stream may belong to another machine, or may be left over from before a power cut. Closing it tells the two cases
// apart, because only a running machine will reconnect.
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
