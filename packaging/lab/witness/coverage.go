package witness

import "slices"

// Events lists the kinds of audit event that the driver causes. coverage_test.go explains why it omits the others.
var Events = []string{"RequestFiled", "DecisionFiled", "RequestApproved", "GrantOpened", "CertificateIssued", "GrantReturned",
	"GrantRevoked", "GrantLapsed", "HostEnrolled", "HostReported", "HostRemoved", "PolicyAdopted", "KeysBlocked", "KeysUnblocked",
	"EpochBegun", "RequestDenied", "RequestWithdrawn", "RequestExpired"}

// countEvents counts the audit log's events by kind, so that a long run can check that it caused every kind in Events.
func (d *driver) countEvents() {
	for _, e := range d.decode(d.pim("frank", "audit export").Answered(d.t)) {
		if slices.Contains(Events, e.Kind) {
			d.counts["event "+e.Kind]++
		}
	}
}
