package hoststate

import (
	"encoding/json/v2"
	"errors"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// ReportCount is a host's signed message that says "at this time, I had sent all my reports". The host sends it with its
// status. Without it, an auditor could not tell an idle host from a host whose latest reports are missing from the
// audit log. A broker can withhold a ReportCount or show an older one, but cannot forge a newer one.
type ReportCount struct {
	// At is the last time when the host had no unsent reports. It is zero if that has not happened since the agent
	// started.
	At statement.Time `json:"at,omitzero"`
	// Last is the sequence number of the host's last report before the time in the At field, even if that report was
	// lost.
	Last uint64 `json:"last,omitzero"`
	// Backlog is true if the host has had unsent reports ever since the time in the At field.
	Backlog bool `json:"backlog,omitzero"`
}

// ReportCountEvery is how often a host with no unsent reports signs a new ReportCount.
const ReportCountEvery = 30 * time.Second

// SignsReportCounts reports whether a version of pim-hostd is new enough to send a ReportCount. Auditors take the
// version from the host's signed readiness report. A broker that withholds the ReportCount therefore cannot pretend
// that the host is too old to send one.
func SignsReportCounts(version string) bool {
	return !strings.HasPrefix(version, "0.1.") && !strings.HasPrefix(version, "0.2.") && !strings.HasPrefix(version, "0.3.")
}

// reportCountKind is the message kind under which report counts are signed, so that a count cannot pass for a report.
const reportCountKind statement.Kind = "tally"

const maxReportCount = 1024 // size limit in bytes, for the payload and for the signature

// Sign signs the count with the host's identity key.
func (t ReportCount) Sign(identity ssh.Signer) (statement.Proof, error) {
	payload, err := json.Marshal(t)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.SignPayload(reportCountKind, payload, identity)
}

// OpenReportCount decodes a ReportCount and verifies that the host's identity key signed it. It ignores unknown JSON fields,
// because the host may run a newer build.
func OpenReportCount(p statement.Proof, identity statement.Key) (t ReportCount, err error) {
	signers, err := statement.OpenPayload(reportCountKind, p)
	if err != nil {
		return t, err
	}
	if signers[0].Key != identity {
		return t, errors.New("another machine signed the tally")
	}
	err = json.Unmarshal(p.Payload, &t)
	return t, err
}

func checkReportCount(p *statement.Proof) error {
	if p != nil && (len(p.Signatures) != 1 || max(len(p.Payload), len(p.Signatures[0])) > maxReportCount) {
		return errors.New("tally: expected one signature on a short message")
	}
	return nil
}
