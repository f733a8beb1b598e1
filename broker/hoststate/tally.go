package hoststate

import (
	"errors"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// Tally says how far a host has come with sending its reports. The audit log cannot show that its newest reports are
// missing, and an idle host writes nothing there. So the host signs a tally and sends it with its status. A broker can
// withhold a tally or show an older one, but cannot make a newer one.
type Tally struct {
	At      statement.Time `json:"at,omitzero"`      // when no report was waiting; zero: never since the agent started
	Last    uint64         `json:"last,omitzero"`    // the number of its last report by then, even if that was lost
	Backlog bool           `json:"backlog,omitzero"` // reports have been waiting ever since
}

// TallyEvery is how often a host without a backlog signs a new tally.
const TallyEvery = 30 * time.Second

// SignsTallies reports whether this version of pim-hostd signs tallies. A host signs its version in its readiness reports,
// under any rules, so a broker that withholds the tallies cannot pass it off as an older release.
func SignsTallies(version string) bool { return !isBefore040(version) }

// tallyKind is the kind under which a host signs a tally, so that none counts as a report.
const tallyKind statement.Kind = "tally"

const maxTally = 1024 // bytes of the payload, and of the signature

// Sign signs the tally with the host's identity key.
func (t Tally) Sign(identity ssh.Signer) (statement.Proof, error) {
	payload, err := json.Marshal(t)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.SignPayload(tallyKind, payload, identity)
}

// OpenTally verifies that a host's identity key signed a tally. It ignores unknown members: the host may be a later build.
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
