package witness

import "slices"

// Events are the kinds of event that the driver causes. coverage_test.go says why it needs no others.
var Events = []string{"RequestFiled", "DecisionFiled", "RequestApproved", "GrantOpened", "CertificateIssued", "GrantReturned",
	"GrantRevoked", "GrantLapsed", "HostEnrolled", "HostReported", "HostRemoved", "PolicyAdopted", "KeysBlocked", "KeysUnblocked",
	"EpochBegun", "RequestDenied", "RequestWithdrawn", "RequestExpired"}

// countEvents lets a long run check that it really caused all Events.
func (d *driver) countEvents() {
	for _, e := range d.decode(d.pim("frank", "audit export").Want(d.t, 0)) {
		if slices.Contains(Events, e.Kind) {
			d.counts["event "+e.Kind]++
		}
	}
}
