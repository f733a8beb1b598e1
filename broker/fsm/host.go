package fsm

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
	"pim-ssh/broker/statement"
)

// EnrolledHost is one enrolled machine, as an operator's token and its own enrolment describe it. Read only.
type EnrolledHost struct {
	Name      statement.HostName `json:"name"`
	Index     uint64             `json:"index"` // of its HostEnrolled
	At        statement.Time     `json:"at"`
	Enrolment statement.Proof    `json:"enrolment"`
	Sequence  uint64             `json:"sequence"` // of the last report, like Reported, Last and SeenAt
	Reported  uint64             `json:"reported"` // its event's index
	Last      statement.Hash     `json:"last"`     // its payload's hash
	SeenAt    statement.Time     `json:"seen_at"`  // its event's time

	// From rules 7: the policy revision that the host had when it signed its last report. Only digests need it.
	Revision uint64 `json:"revision,omitzero"`
	// From rules 7: see LastRekey.
	RekeyedIndex uint64 `json:"rekeyed_index,omitzero"`

	Readiness         *broker.Readiness  `json:"readiness,omitempty"` // the last it reported, as Standing
	StandingPrivilege *broker.LastReport `json:"standing,omitempty"`
	Rekeyed           *statement.Proof   `json:"rekeyed,omitempty"` // the newest report of other ssh host keys

	// Of a pool's host that has renewed. It stays used: it may lie in user data, while a host makes later tokens itself.
	FirstToken statement.Hash `json:"first_token,omitzero"`

	Pool      statement.PoolName `json:"-"` // what the token says
	Labels    map[string]string  `json:"-"` // under the current policy
	Addresses []string           `json:"-"` // what the token says
	Token     statement.Hash     `json:"-"` // the token's payload's hash
	Identity  statement.Key      `json:"-"` // what the enrolment says
	HostKeys  []statement.Key    `json:"-"` // what Rekeyed says, or else the enrolment
	MachineID statement.Hash     `json:"-"` // what the enrolment says

	TokenLabels map[string]string `json:"-"` // what the token says
	TokenKey    statement.Key     `json:"-"` // which signed the token; only for a pool's host
}

func (h *EnrolledHost) labelsUnder(doc *policy.Document) map[string]string {
	return doc.LabelsOf(h.Name, h.Pool, h.TokenLabels)
}

// LastRekey returns the index of the event that has Rekeyed, or 0 without one. Rules before 7 did not store it, so for
// keys of that time it is the index of the host's last report under those rules.
func (h *EnrolledHost) LastRekey() uint64 {
	if h.Rekeyed == nil {
		return 0
	}
	return cmp.Or(h.RekeyedIndex, h.Reported)
}

// relabelHosts gives new labels to the hosts for which the newest policy differs from the one before.
func (s *State) relabelHosts(before *policy.Document) {
	doc := s.chain.Current()
	relabel := func(old *EnrolledHost) {
		h := *old
		h.Labels = h.labelsUnder(doc)
		s.hosts.set(h.Name, &h)
	}
	if !reflect.DeepEqual(before.HostLabels, doc.HostLabels) {
		for _, entry := range slices.Concat(before.HostLabels, doc.HostLabels) {
			for _, name := range entry.Hosts {
				if h, enrolled := s.hosts.get(name); enrolled && !sameLabels(h.Labels, h.labelsUnder(doc)) {
					relabel(h)
				}
			}
		}
	}
	var pools []statement.PoolName
	for name := range s.poolSizes {
		if !sameLabels(before.Pools[name].Labels, doc.Pools[name].Labels) {
			pools = append(pools, name)
		}
	}
	if len(pools) == 0 {
		return
	}
	for h := range s.HostList().All() {
		if slices.Contains(pools, h.Pool) {
			relabel(h)
		}
	}
}

func sameLabels(a, b map[string]string) bool { return (a == nil) == (b == nil) && maps.Equal(a, b) }

// enrolHost decides whether a machine may join. Open has already checked that the token is for this host and
// deployment, and the two signatures by the token's key and the identity.
func (t *transition) enrolHost(e statement.Enrolment, p statement.Proof) error {
	token := bodyOf[statement.HostToken](e.Token)
	if token.Pool != "" {
		return t.enrolInPool(e, token.Pool, p)
	}
	if err := poolenrol.CheckOutside(t.chain.Current(), token); err != nil {
		return err
	}
	if by, used := t.state.tokens[e.Token.Hash()]; used {
		return broker.Refuse(broker.Conflict, "token-used", by)
	}
	if _, enrolled := t.state.hosts.get(e.Host); enrolled {
		return broker.Refuse(broker.Conflict, "host-name-taken", e.Host)
	}
	if by, used := t.state.identities[e.Identity]; used {
		return broker.Refuse(broker.Conflict, "host-identity-taken", by)
	}
	if t.now > min(token.Expires, token.NotAfter) {
		return broker.Refuse(broker.Expired, "token-expired", e.Host, min(token.Expires, token.NotAfter))
	}
	for _, removed := range t.state.removedHosts {
		if removed.Name == e.Host && token.Created < removed.EnrolledAt {
			return broker.Refuse(broker.Conflict, "token-superseded", e.Host)
		}
	}
	if t.rules >= 8 && t.state.isAboutToPin(e.Token) {
		return broker.Refuse(broker.Conflict, "token-operator-leaving", e.Host, t.state.announced.Revision, t.state.announced.From)
	}
	t.addEvent(&event.HostEnrolled{Host: e.Host, Proof: p})
	return nil
}

// namesECDSAHost reports whether a statement enrols or removes a host whose identity is ECDSA.
func namesECDSAHost(b statement.Body) bool {
	enrolment, _ := b.(statement.Enrolment)
	removal, _ := b.(statement.Removal)
	return enrolment.Identity.Type() == statement.ECDSA.Algorithm() || removal.Identity.Type() == statement.ECDSA.Algorithm()
}

// enrolledBefore finds a host that enrols again, with the same token and identity, because it never got the answer.
func (t *transition) enrolledBefore(b statement.Body) (*EnrolledHost, bool) {
	e, is := b.(statement.Enrolment)
	h, enrolled := t.state.hosts.get(b.Header().Host)
	return h, is && enrolled && h.Identity == e.Identity && h.Token == e.Token.Hash()
}

// checkToken refuses an enrolment whose token no current operator or pool signed. A dropped host needs no new token:
// its own was verified when it enrolled, and the provider may be down or have other keys by now.
func (t *transition) checkToken(e statement.Enrolment) error {
	if t.state.returnsWithItsToken(e) {
		_, err := hostverify.VerifyToken(t.chain, e.Token)
		return err
	}
	token, err := hostverify.VerifyNewToken(t.state.ChainForNewStatements(), e.Token, t.now)
	if err != nil {
		return err
	}
	return t.checkTokenWindow(token.Body())
}

// reportHost takes a host's report. Reports arrive late from a host that was cut off, but each once and in order.
func (t *transition) reportHost(r statement.Report, p statement.Proof) error {
	h := t.state.hosts.at(r.Host)
	if r.Sequence == h.Sequence {
		return broker.Refuse(broker.Conflict, "report-number-taken", r.Host, h.Sequence)
	}
	t.addEvent(&event.HostReported{Host: r.Host, Missed: r.Sequence - h.Sequence - 1, Proof: p})
	return nil
}

// checkReportOrder refuses a report from before the last one. The refusal is not recorded, because anybody could send
// old reports again and again.
func (t *transition) checkReportOrder(r statement.Report) error {
	if last := t.state.hosts.at(r.Host).Sequence; r.Sequence < last {
		return broker.Refuse(broker.Conflict, "report-number-passed", r.Host, last)
	}
	return nil
}
