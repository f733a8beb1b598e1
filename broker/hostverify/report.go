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

// Place returns the report's position in a batch, from 1, if a Fleet has unpacked it from one. Otherwise it is 0.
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

// CheckReporter refuses a report unless it names a host and is signed with that host's identity key. It is for brokers,
// whose state has the names and keys of the enrolments that they have verified. Everyone else uses Host.Report.
func CheckReporter(o statement.Opened, name statement.HostName, identity statement.Key) error {
	if named := o.Body.Header().Host; named != name || o.Signers[0].Key != identity {
		return broker.Refuse(broker.Denied, "report-unsigned", named)
	}
	return nil
}
