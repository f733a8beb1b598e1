package hostverify

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Report is a report that an enrolled host signed.
type Report struct {
	body  statement.Report
	place int
	proof statement.Hash // hash of the signed message; the same for all reports of a batch
}

// Body returns what the host signed.
func (r Report) Body() statement.Report { return r.body }

// Place returns the report's position in the batch that the host sent it in, counting from 1. It returns 0 unless
// Fleet.AddReport took the report out of a batch.
func (r Report) Place() int { return r.place }

// ErrOtherKind is the error for a signed message that is not the expected kind of report.
var ErrOtherKind = errors.New("it is another kind of report")

// Report verifies that this host signed a report.
func (h Host) Report(p statement.Proof) (Report, error) {
	_, opened, err := statement.OpenAs[statement.Report](p)
	if _, isOther := err.(statement.OtherKindError); isOther {
		return Report{}, ErrOtherKind
	}
	if err != nil {
		return Report{}, err
	}
	return h.report(opened)
}

func (h Host) report(o statement.Opened) (Report, error) {
	body, isReport := o.Body.(statement.Report)
	switch {
	case !isReport:
		return Report{}, ErrOtherKind
	case body.Deployment != h.claim.enrolment.Deployment || CheckReporter(o, h.Name(), h.Identity()) != nil:
		return Report{}, errors.New("another machine signed it")
	}
	return Report{body: body, proof: o.Hash}, nil
}

// Former returns the machine with the identity that its enrolment replaced. If there was none, no report verifies.
func (h Host) Former() Host {
	h.claim.enrolment.Identity = h.claim.token.body.Replaces
	return h
}

// CheckReporter refuses a report unless it has the given host name and is signed with the given identity key. It is
// meant for brokers, which have the verified names and keys of hosts in their state. Everyone else uses Host.Report.
func CheckReporter(o statement.Opened, name statement.HostName, identity statement.Key) error {
	if named := o.Body.Header().Host; named != name || o.Signers[0].Key != identity {
		return broker.Refuse(broker.Denied, "report-unsigned", named)
	}
	return nil
}
