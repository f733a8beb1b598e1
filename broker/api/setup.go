package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json/v2"
	"errors"
	"net"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// SetupPath is the only path that a broker serves while it waits for its first policy. A GET returns a Setup. A POST
// takes a Handover, with the join code's password in HeaderPassword. A broker that has a policy answers only the GET.
const SetupPath = "/v1/setup"

// HeaderPassword is the HTTP header for the password that proves that the caller has the broker's join code; see
// invite.Line.Password.
const HeaderPassword = "PIM-Password"

// Setup describes a broker's identity and how far its setup has got.
type Setup struct {
	Name     statement.BrokerName `json:"name"`
	Identity statement.Key        `json:"identity"`
	CA       statement.Key        `json:"ca"`
	Log      statement.Key        `json:"log"`
	Seal     policy.Recipient     `json:"seal,omitzero"`

	// Identifies the join code that the broker accepts; set until the broker has a policy.
	Verifier   statement.Hash `json:"verifier,omitzero"`
	Now        statement.Time `json:"now,omitzero"`        // the broker's clock; set until the broker has a policy
	Deployment statement.Hash `json:"deployment,omitzero"` // set once the broker has a policy; see ShownDeployment
	// The random ID of the broker's storage, which an operator needs to add the broker to the cluster. It is set once
	// the broker has a policy.
	Disk statement.Disk `json:"disk,omitzero"`
}

// Handover is the body of the request that gives a new broker its first policy.
type Handover struct {
	Policies []statement.Proof `json:"policies"` // all revisions from the first up to a revision that lists the broker
	Join     bool              `json:"join"`     // true to join an existing cluster, false to start a new cluster
}

// InvitedBroker is a new broker that was contacted with the join code that it printed. The broker has proved that it
// holds the identity key that belongs to that code.
type InvitedBroker struct {
	Setup
	line invite.Line
}

// reopenTime is how long MeetBroker keeps trying. A broker that has just got its policy closes its port and opens it again.
const reopenTime = 2 * time.Second

// MeetBroker asks the broker at a join code's address for its identity, and verifies the answer against the code. It
// sends nothing secret.
func MeetBroker(ctx context.Context, line invite.Line) (*InvitedBroker, error) {
	anyKey := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolHTTP}, InsecureSkipVerify: true}
	b := &InvitedBroker{line: line}
	ask := func() (*http.Response, error) {
		return b.send(ctx, anyKey, http.MethodGet, nil, http.Header{}, answerTimeout)
	}

	giveUpAt := time.Now().Add(reopenTime)
	response, err := ask()
	for errors.Is(err, ErrNewBrokerDown) && time.Now().Before(giveUpAt) && backoff.Sleep(ctx, firstPause) {
		response, err = ask()
	}
	if err != nil {
		return nil, err
	}

	shown, _ := PeerKey(*response.TLS)
	// The server is not authenticated yet, so its error text is not shown to the user.
	err = readAnswer(response, &b.Setup)
	if err != nil || shown != b.Identity || invite.BrokerPin(b.Name, b.Entry()) != line.Pin {
		return nil, broker.Refusef(broker.Denied, "check where that address leads from this computer; if the broker has a "+
			"new name or new keys, get a new join code from pim-brokerd setup",
			"the server at %s is not the broker that printed this join code; nothing secret was sent to it", line.Address)
	}
	return b, nil
}

// Entry returns the broker's entry for the policy.
func (b *InvitedBroker) Entry() policy.Broker {
	return policy.Broker{Address: b.line.Address, Identity: b.Identity, CA: b.CA, Log: b.Log, Seal: b.Seal}
}

// IsWaiting reports whether the broker has no policy yet.
func (b *InvitedBroker) IsWaiting() bool { return b.Deployment.IsZero() }

// BelongsTo reports whether the broker has the policy of the given deployment.
func (b *InvitedBroker) BelongsTo(deployment statement.Hash) bool {
	return b.Deployment == deployment || b.Deployment == masked(deployment)
}

// CheckJoinCode returns an error unless the broker would accept a policy from the holder of the join code.
func (b *InvitedBroker) CheckJoinCode(now statement.Time) error {
	switch {
	case !b.IsWaiting():
		return broker.Refusef(broker.Conflict, "to use that deployment, ask its admin to run pim-ssh user add NAME; if nobody "+
			"you know set it up, stop the broker, move /var/lib/pim-ssh/broker away, and run pim-brokerd setup again",
			"this join code has already been used: broker %s belongs to another deployment", b.Name)
	case b.Verifier != invite.Verifier(b.line.Password()):
		return broker.Refusef(broker.Denied, "use the join code that pim-brokerd setup printed last",
			"this join code is no longer valid, because broker %s has printed a newer one", b.Name)
	case b.Now != 0 && max(now.Sub(b.Now), b.Now.Sub(now)) > broker.MaxAhead:
		return broker.Refusef(broker.Denied, HintClocks, "the time on broker %s is %s, but this machine's clock shows %s", b.Name, b.Now, now)
	}
	return b.line.Check(invite.Broker, now)
}

// handoverTimeout includes the time in which the broker verifies a long policy history.
const handoverTimeout = 2 * time.Minute

// HandOver gives the broker its first policy, which uses up the join code. If the response is lost, call MeetBroker to
// learn the outcome.
func (b *InvitedBroker) HandOver(ctx context.Context, handover Handover) error {
	body, err := json.Marshal(handover)
	if err != nil {
		return err
	}

	header := http.Header{}
	header.Set("Content-Type", "application/json")
	header.Set(HeaderPassword, b.line.Password())
	pinned := ClientTLS(ProtocolHTTP, []statement.Key{b.Identity}, nil)
	response, err := b.send(ctx, pinned, http.MethodPost, body, header, handoverTimeout)
	if err != nil {
		return err
	}

	var now Setup
	err = readAnswer(response, &now)
	if broker.KindOf(err) == broker.Missing { // the broker has received a policy since MeetBroker
		return broker.Refusef(broker.Conflict, "run this command again", "this join code has just been used")
	}
	b.Deployment = now.Deployment
	b.Disk = now.Disk
	return err
}

// send makes one request on a connection of its own. The caller closes the response's body.
func (b *InvitedBroker) send(ctx context.Context, config *tls.Config, method string, body []byte, header http.Header,
	timeout time.Duration) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+b.line.Address+SetupPath, bytes.NewReader(body))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "get a new join code from pim-brokerd setup", "the join code has an invalid address: %w", err)
	}
	request.Header = header

	client := http.Client{Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DialContext: withProxy("", (&net.Dialer{Timeout: dialTimeout}).DialContext), TLSClientConfig: config,
			DisableKeepAlives: true, DisableCompression: true}}

	response, err := client.Do(request)
	if err != nil {
		return nil, &broker.Error{Kind: broker.Unavailable, Err: errors.Join(ErrNewBrokerDown, err),
			Msg: ErrNewBrokerDown.Error() + ": " + summarize([]error{err}),
			Hint: cmp.Or(RouteHint(err),
				"check that pim-brokerd is running there and that no firewall blocks its port, then run this command again")}
	}
	return response, nil
}

// ErrNewBrokerDown means that the broker that printed a join code is unreachable. The rest of the cluster may be
// healthy.
var ErrNewBrokerDown = errors.New("cannot reach the broker that printed this join code")
