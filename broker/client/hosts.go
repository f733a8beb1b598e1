package client

import (
	"errors"
	"slices"

	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// Host is an enrolled host, as described by an operator's token and the host's own signed enrolment. No field relies on
// trusting a broker.
type Host struct {
	// The host's enrolment token, but with the addresses and labels that the current policy gives the host.
	Token     statement.HostToken
	Enrolment statement.Enrolment // what the host signed
	Keys      []statement.Key     // the SSH host keys, from the enrolment or the host's newest report

	tokenLabels map[string]string // the labels as the operator signed them
	verified    hostverify.Host
	proof       statement.Proof  // the signed enrolment
	report      *statement.Proof // the newest report of the host's SSH keys, or nil
	sequence    uint64           // the sequence number of the newest key report
	removal     *statement.Proof // an operator's signed removal of this machine; nil while it is enrolled
}

// verify checks that an enrolment was authorised, and returns its Host. Pass true for isKnown if this client has
// verified the same enrolment token before; see hostverify.Claim.Verify.
func (o openedEnrolment) verify(trust hostverify.Trust, isKnown bool) (Host, error) {
	if o.err != nil {
		return Host{}, o.err
	}
	trust.CurrentPools = true
	h, err := o.claim.Verify(trust, isKnown)
	if err != nil {
		return Host{}, err
	}
	_, token := o.claim.Unverified()
	current := h.Token().Body()
	current.Addresses = trust.Chain.Current().AddressesOf(token.Name, token.Addresses)
	return Host{Token: current, Enrolment: h.Enrolment(), Keys: h.Enrolment().HostKeys, tokenLabels: token.Labels,
		verified: h, proof: o.proof}, nil
}

// Report verifies that a report from a broker was signed by this host's enrolled identity, and decodes it. For a nil
// proof it returns the zero report.
func (h Host) Report(proof *statement.Proof, what statement.ReportWhat) (statement.Report, error) {
	if proof == nil {
		return statement.Report{}, nil
	}
	if h.verified.Name() == "" {
		return statement.Report{}, errors.New("the host's enrolment is unverified")
	}

	signed, err := h.verified.Report(*proof)
	if err != nil {
		return statement.Report{}, err
	}
	report := signed.Body()
	if report.What != what {
		return statement.Report{}, hostverify.ErrOtherKind
	}

	// A host could put a future time in report.At. It cannot do so in report.Created, because brokers check that field.
	// So use report.Created as an upper bound.
	report.At = min(report.At, report.Created)
	return report, nil
}

// withKeys returns the host with the SSH host keys from its signed report. A report older than the known one is ignored
// without an error, because a lagging broker may send it.
func (h Host) withKeys(proof *statement.Proof) (Host, error) {
	report, err := h.Report(proof, statement.HostKeysChanged)
	if err == nil && report.Sequence > h.sequence {
		h.Keys = report.HostKeys
		h.sequence = report.Sequence
		h.report = proof
	}
	return h, err
}

// Names returns the names under which ssh may look up the host: its name and its addresses. A pool host's addresses are
// left out, because it chose them itself.
func (h Host) Names() []string {
	if h.Token.Pool != "" {
		return []string{string(h.Token.Name)}
	}
	return append([]string{string(h.Token.Name)}, h.Token.Addresses...)
}

// AnswersTo reports whether a name or address that ssh looks up, with or without a port, refers to this host.
func (h Host) AnswersTo(asked string) bool {
	whole, bare := hostaddr.Spellings(asked)
	return slices.ContainsFunc(h.Names(), func(name string) bool {
		name = hostaddr.Normalize(name)
		return name == whole || name == bare
	})
}
