package client

import (
	"errors"
	"slices"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
)

// Host is an enrolled host, as an operator's token and the host's own enrolment say. Nothing in it comes from a broker
// alone.
type Host struct {
	Token     statement.HostToken // with the addresses and labels that the host has under the current policy
	Enrolment statement.Enrolment // what the host signed
	Keys      []statement.Key     // of its sshd, as the enrolment or the newest report of the host says

	tokenLabels map[string]string // as the operator signed them
	verified    hostverify.Host
	proof       statement.Proof  // the enrolment's
	report      *statement.Proof // the newest report of the host's ssh keys; nil: none
	sequence    uint64           // of that report
	removal     *statement.Proof // by an operator, of this machine; nil while it is a host
}

// verify verifies an enrolment. isKnown says that this client has verified the same token before.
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

// Report opens a report that a broker shows of this host. The host's enrolled identity has to have signed it. No proof
// is the zero report.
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
	// brokers take no statement from the future, so no host reports for days to come
	report.At = min(report.At, report.Created)
	return report, nil
}

// withKeys takes the host's own report of which ssh keys it shows now. An older report than the one that is known
// changes nothing: a broker that is behind may show it.
func (h Host) withKeys(proof *statement.Proof) (Host, error) {
	report, err := h.Report(proof, statement.HostKeysChanged)
	if err == nil && report.Sequence > h.sequence {
		h.Keys = report.HostKeys
		h.sequence = report.Sequence
		h.report = proof
	}
	return h, err
}

// Names returns what ssh may look for the host by: its name, and its addresses unless it chose them itself.
func (h Host) Names() []string {
	if h.Token.Pool != "" {
		return []string{string(h.Token.Name)}
	}
	return append([]string{string(h.Token.Name)}, h.Token.Addresses...)
}

// AnswersTo reports whether ssh, looking for a name or an address, with or without a port, means this host.
func (h Host) AnswersTo(asked string) bool {
	whole, bare := hostaddr.Spellings(asked)
	return slices.ContainsFunc(h.Names(), func(name string) bool {
		name = hostaddr.Normalize(name)
		return name == whole || name == bare
	})
}
