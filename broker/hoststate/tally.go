package hoststate

import (
	"errors"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// Tally is a host's signed message that says "at this time, I had sent all my reports". The host sends it with its
// status. Without it, an auditor could not tell an idle host from a host whose latest reports are missing from the
// audit log. A broker can withhold a Tally or show an older one, but cannot forge a newer one.
type Tally struct {
	// At is the last time when the host had no unsent reports. It is zero if that has not happened since the agent
	// started.
	At statement.Time `json:"at,omitzero"`
	// Last is the sequence number of the host's last report before the time in the At field, even if that report was
	// lost.
	Last uint64 `json:"last,omitzero"`
	// Backlog is true if the host has had unsent reports ever since the time in the At field.
	Backlog bool `json:"backlog,omitzero"`
}

// TallyEvery is how often a host with no unsent reports signs a new Tally.
const TallyEvery = 30 * time.Second

// SignsTallies reports whether a version of pim-hostd is new enough to send a Tally. Auditors take the version from the
// host's signed readiness report. A broker that withholds the Tally therefore cannot pretend that the host is too old
// to send one.
func SignsTallies(version string) bool { return !isBefore040(version) }

// tallyKind is the message kind under which tallies are signed, so that a tally cannot pass for a report.
const tallyKind statement.Kind = "tally"

const maxTally = 1024 // size limit in bytes, for the payload and for the signature

// Sign signs the tally with the host's identity key.
func (t Tally) Sign(identity ssh.Signer) (statement.Proof, error) {
	payload, err := json.Marshal(t)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.SignPayload(tallyKind, payload, identity)
}

// OpenTally decodes a Tally and verifies that the host's identity key signed it. It ignores unknown JSON fields,
// because the host may run a newer build.
func OpenTally(p statement.Proof, identity statement.Key) (t Tally, err error) {
	signers, err := statement.OpenPayload(tallyKind, p)
	if err != nil {
		return t, err
	}
	if signers[0].Key != identity {
		return t, errors.New("another machine signed the tally")
	}
	err = json.Unmarshal(p.Payload, &t)
	return t, err
}

func checkTally(p *statement.Proof) error {
	if p != nil && (len(p.Signatures) != 1 || max(len(p.Payload), len(p.Signatures[0])) > maxTally) {
		return errors.New("tally: expected one signature on a short message")
	}
	return nil
}
