package alert

import (
	"maps"
	"strings"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
)

// A host reports what its host.yaml accepts as new standing privileges. From rules version 10, those raise no second
// alert about something that the host has reported before. A bypass that appears together with its acceptance still
// raises one, because nothing else would.

// anyFinding is the key in host.Acceptable for a host that has just begun to enforce.
const anyFinding = 0

// noteAcceptable remembers a host's findings. Hosts repeat them daily, but omit those that they have accepted.
func (d *Detector) noteAcceptable(h *host, findings []string) {
	if d.Rules < feature.OneSignOff {
		return
	}
	if h.Acceptable == nil {
		h.Acceptable = map[uint64]statement.Time{}
	}
	maps.DeleteFunc(h.Acceptable, func(_ uint64, until statement.Time) bool { return d.Now >= until })
	if !h.Enforcing {
		h.Acceptable[anyFinding] = d.Now.Add(coincidence)
	}
	for _, item := range findings {
		if parts := strings.SplitN(item, ": ", 3); len(parts) == 3 && len(h.Acceptable) <= statement.MaxItems {
			h.Acceptable[shortHash(parts[0]+" "+parts[1])] = d.Now + 2*day
		}
	}
}

// onlyAccepts reports whether a new line in a host's standing privileges merely accepts something that is known.
func (d *Detector) onlyAccepts(h *host, line string) bool {
	p := hostprivileges.ParseItem(line)
	switch {
	case d.Rules < feature.OneSignOff:
	case p.Kind == hostprivileges.KindAcceptedAgent:
		return h.hasPrivilege(strings.TrimPrefix(line, "accepted "))
	case p.Kind == hostprivileges.KindAccepted:
		parts := strings.Split(p.Detail, ", at ")
		return !h.Enforcing || d.Now < max(h.Acceptable[anyFinding], h.Acceptable[shortHash(p.Subject+" "+parts[len(parts)-1])])
	}
	return false
}
