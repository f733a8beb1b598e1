package fsm

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// EnrolledHost is an enrolled host, as described by its enrolment token and its own enrolment message. It is read-only.
type EnrolledHost struct {
	Name      statement.HostName `json:"name"`
	Index     uint64             `json:"index"` // index of the HostEnrolled event
	At        statement.Time     `json:"at"`
	Enrolment statement.Proof    `json:"enrolment"`
	Sequence  uint64             `json:"sequence"` // sequence number of the last report
	Reported  uint64             `json:"reported"` // event index of the last report
	Last      statement.Hash     `json:"last"`     // payload hash of the last report
	SeenAt    statement.Time     `json:"seen_at"`  // event time of the last report

	// Revision is the policy revision that the host had when it signed its last report. No decision reads it, but it
	// cannot be removed, because it is part of the state's digest from rules version 7 on.
	Revision uint64 `json:"revision,omitzero"`
	// RekeyedIndex is the index of the event that last changed the host's SSH keys. It is set from rules version 7 on;
	// see LastRekey.
	RekeyedIndex uint64 `json:"rekeyed_index,omitzero"`

	Readiness         *broker.Readiness  `json:"readiness,omitempty"` // from the host's last readiness report
	StandingPrivilege *broker.LastReport `json:"standing,omitempty"`
	Rekeyed           *statement.Proof   `json:"rekeyed,omitempty"` // the latest report of changed SSH host keys

	// FirstToken is the hash of the token with which a pool host first enrolled. It is set once the host has renewed
	// its enrolment.
	//
	// That token must stay marked as used, because others may still be able to read it from the cloud instance's user
	// data. Later tokens have no such risk, because the host creates them itself.
	FirstToken statement.Hash `json:"first_token,omitzero"`

	Pool      statement.PoolName `json:"-"` // copied from the enrolment token
	Labels    map[string]string  `json:"-"` // the host's labels under the current policy
	Addresses []string           `json:"-"` // copied from the enrolment token
	Token     statement.Hash     `json:"-"` // hash of the token's payload
	Identity  statement.Key      `json:"-"` // copied from the enrolment message
	HostKeys  []statement.Key    `json:"-"` // the SSH host keys from the latest key report, or else from the enrolment
	MachineID statement.Hash     `json:"-"` // copied from the enrolment message

	HadIdentity bool `json:"-"` // the machine was enrolled before At, with another identity

	TokenLabels map[string]string `json:"-"` // copied from the enrolment token
	TokenKey    statement.Key     `json:"-"` // the key that signed the token; pool hosts only
}

func (h *EnrolledHost) labelsUnder(doc *policy.Document) map[string]string {
	return doc.LabelsOf(h.Name, h.Pool, h.TokenLabels)
}

// LastRekey returns the index of the event in which the host last reported new SSH host keys, or 0 if it never did.
//
// The exact index is unknown if the keys changed before rules version 7. The result is then an upper bound: the index
// of the host's last report of any kind before that version.
func (h *EnrolledHost) LastRekey() uint64 {
	if h.Rekeyed == nil {
		return 0
	}
	return cmp.Or(h.RekeyedIndex, h.Reported)
}

// relabelHosts updates the hosts whose labels the newest policy revision has changed.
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

// enrolHost decides whether a machine may enrol. statement.Open has already checked that the token is for this host and
// deployment, and that both the token's key and the host's identity key signed.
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
	switch h, enrolled := t.state.hosts.get(e.Host); {
	case enrolled && h.Identity != token.Replaces:
		return broker.Refuse(broker.Conflict, "host-name-taken", e.Host)
	case !enrolled && token.Replaces != "": // a removed machine must not come back with a token from before its removal
		return broker.Refuse(broker.Missing, "host-missing", e.Host)
	}
	if by, used := t.state.identities[e.Identity]; used {
		return broker.Refuse(broker.Conflict, "host-identity-taken", by)
	}
	if t.now > min(token.Expires, token.NotAfter) && token.Replaces == "" {
		return broker.Refuse(broker.Expired, "token-expired", e.Host, min(token.Expires, token.NotAfter))
	}
	for _, removed := range t.state.removedHosts {
		if removed.Name == e.Host && token.Created < removed.EnrolledAt {
			return broker.Refuse(broker.Conflict, "token-superseded", e.Host)
		}
	}
	if t.rules >= feature.EnrolmentPinCheck && t.state.isAboutToPin(e.Token) {
		return broker.Refuse(broker.Conflict, "token-operator-leaving", e.Host, t.state.announced.Revision, t.state.announced.From)
	}

	t.addEvent(&event.HostEnrolled{Host: e.Host, Proof: p})
	return nil
}

// namesECDSAHost reports whether a statement enrols or removes a host whose identity is ECDSA.
func namesECDSAHost(b statement.Body) bool {
	enrolment, _ := b.(statement.Enrolment)
	removal, _ := b.(statement.Removal)
	return enrolment.Identity.Is(statement.P256) || removal.Identity.Is(statement.P256)
}

// enrolledBefore detects a retried enrolment (same token and identity key) from a host that never got the reply, and
// returns that host.
func (t *transition) enrolledBefore(b statement.Body) (*EnrolledHost, bool) {
	e, is := b.(statement.Enrolment)
	h, enrolled := t.state.hosts.get(b.Header().Host)
	return h, is && enrolled && h.Identity == e.Identity && h.Token == e.Token.Hash()
}

// checkToken refuses an enrolment unless its token was signed by a current operator or pool.
//
// If a dropped pool host rejoins with its old token, the identity provider's signature is not checked again. It was
// verified when the host first enrolled, and the provider may since have gone down or rotated its keys.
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

// reportHost logs a host's report. Reports from a disconnected host arrive late, but only once and in order.
func (t *transition) reportHost(r statement.Report, p statement.Proof) error {
	h := t.state.hosts.at(r.Host)
	if r.Sequence == h.Sequence {
		return broker.Refuse(broker.Conflict, "report-number-taken", r.Host, h.Sequence)
	}
	t.addEvent(&event.HostReported{Host: r.Host, Missed: r.Sequence - h.Sequence - 1, Proof: p})
	return nil
}

// checkReportOrder refuses a report whose sequence number is lower than the last one's. The refusal is not logged,
// because anybody could replay old reports endlessly.
func (t *transition) checkReportOrder(r statement.Report) error {
	if last := t.state.hosts.at(r.Host).Sequence; r.Sequence < last {
		return broker.Refuse(broker.Conflict, "report-number-passed", r.Host, last)
	}
	return nil
}
