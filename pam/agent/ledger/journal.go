package ledger

import (
	"fmt"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file holds the ledger's logging. Nothing in it affects access.

// logIfRefused logs why a grant proof gives no access now, once for each reason. The caller holds mu.
func (l *Ledger) logIfRefused(h *heldDossier) {
	why := h.grant.Refused
	if t := h.grant.Tombstone; t != nil {
		why = fmt.Errorf("it has ended (%s)", t.How)
	} else if why == nil {
		why = h.grant.LiveOn(l.host, l.clock.Now())
	}
	if h.grant.Tombstone == nil && h.grant.awaits != "" && !h.grant.isAhead {
		why = l.whyWaiting(h.grant.awaits)
	}
	if why != nil && h.loggedReason != why.Error() {
		h.loggedReason = why.Error()
		l.log.Warn("grant cannot be used on this host", "grant", h.grant.ID, "why", why)
	}
}

// whyWaiting explains why a grant proof is waiting for an identity provider's keys. The caller holds mu.
func (l *Ledger) whyWaiting(name statement.IssuerName) error {
	if err := l.keyErrors[name]; err != nil {
		return fmt.Errorf("this host cannot fetch the signing keys of the identity provider %s: %w", name, err)
	}
	return fmt.Errorf("this host has not yet fetched the key that signed the SSO token from the identity provider "+
		"%s: try again in a minute", name)
}

func (l *Ledger) logAnnounced(early *policy.Announced, remaining time.Duration) {
	from := statement.TimeOf(l.clock.Wall().Add(remaining))
	switch {
	case len(early.Stewards) == 0:
		l.log.Error("POLICY RECOVERY: a policy revision was signed by break-glass custodians instead of the stewards", "revision", early.Revision,
			"custodians", early.By, "counts from", from, "hint", "unless the stewards have lost their keys, tell them immediately")
	case remaining > 0:
		l.log.Warn("a policy revision is waiting for its delay", "revision", early.Revision, "stewards", early.Stewards,
			"not before", from, "hint", "any steward can stop it: pim-ssh policy stop")
	}
}

// logIfInvalid logs err, the result of a write to the state directory, unless it is nil. pam/storage handles disk
// failures itself, so an error can only mean that the value could not be encoded.
func (l *Ledger) logIfInvalid(err error) {
	if err != nil {
		l.log.Error("cannot encode a state file", "error", err)
	}
}
