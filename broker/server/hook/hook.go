package hook

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// SignatureHeader carries the signature of a hook's answer: base64 of an SSHSIG blob over the body's exact bytes,
// in the namespace hook@pim-ssh.
const SignatureHeader = "PIM-Hook-Signature"

// SignatureKind is the SSH signature namespace for a hook's answers. It keeps a hook's signature from being valid for
// any other kind of message.
const SignatureKind statement.Kind = "hook"

// Limits of a call to a hook.
const (
	hookTimeout   = 3 * time.Second
	maxHookAnswer = 16 << 10 // bytes
	maxHookHosts  = 20_000   // hosts per call
	maxWhy        = 200      // bytes
)

// Question is the JSON body of the POST request that is sent to a hook.
type Question struct {
	V          int                  `json:"v"`
	Evaluation string               `json:"evaluation"` // 32 random hex digits, which the answer must repeat
	Statement  statement.Proof      `json:"statement"`  // the request or decision, as its author signed it
	Request    *statement.Proof     `json:"request"`    // for a decision, the request being decided; otherwise null
	Person     statement.Person     `json:"person"`     // who signed the statement
	Role       statement.RoleName   `json:"role"`
	Hosts      []statement.HostName `json:"hosts"`            // the requested hosts, or those that now match Labels
	Labels     map[string]string    `json:"labels,omitempty"` // set if the request selects hosts by label
	Command    statement.Command    `json:"command,omitzero"` // set if the request is for one command
	Source     string               `json:"source"`           // the address that the statement came from
	SignIn     *policy.SignIn       `json:"sign_in,omitzero"` // the claims of the signer's SSO token
}

// SetHosts adds the hosts that match the request's labels to the question. If there are too many, it returns an error.
// Truncating the list would be unsafe, because the hook would then allow access to hosts that it never saw.
func (q *Question) SetHosts(covered []*fsm.EnrolledHost) error {
	if len(covered) > maxHookHosts {
		return broker.Refusef(broker.Denied, "narrow the request with more labels, or name the hosts",
			"the labels match %d hosts, but the hook of role %s can be asked about at most %d", len(covered), q.Role, maxHookHosts)
	}
	for _, host := range covered {
		q.Hosts = append(q.Hosts, host.Name)
	}
	return nil
}

// hookVerdict is the verdict in a hook's answer.
type hookVerdict string

// The possible verdicts. The zero value is invalid.
const (
	hookAllow  hookVerdict = "allow"
	hookRefuse hookVerdict = "refuse"
	hookDemand hookVerdict = "demand" // require more approvals than the role does
)

// hookAnswer is the body of a hook's answer, signed. Unknown members are refused.
type hookAnswer struct {
	Evaluation string      `json:"evaluation"`
	Verdict    hookVerdict `json:"verdict"`
	Approvals  int         `json:"approvals,omitzero"` // extra approvals for the verdict "demand": 1 to broker.MaxMore
	Why        string      `json:"why,omitzero"`
}

// Caller calls the hooks of roles, a limited number at once. It is safe for concurrent use.
type Caller struct {
	random io.Reader
	client *http.Client
	slots  slots
}

// NewCaller returns a Caller that generates evaluation IDs from the given source of randomness.
func NewCaller(random io.Reader) *Caller {
	return &Caller{
		random: random,
		client: &http.Client{
			Transport: &http.Transport{
				DialContext: (&net.Dialer{Timeout: hookTimeout}).DialContext, DisableKeepAlives: true,
				DisableCompression:     true,
				TLSHandshakeTimeout:    hookTimeout, // a handshake outlives its request
				MaxResponseHeaderBytes: maxHookAnswer,
			},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Ask calls a role's hook and returns its verdict.
//
// If the answer is late, malformed, not signed with the hook's key, or meant for another question, the verdict is a
// refusal. Ask then also returns an error with details for the broker's log. If too many hook calls are in progress, it
// returns only an error.
func (h *Caller) Ask(ctx context.Context, hook policy.Hook, about Question) (*broker.HookVerdict, error) {
	release, err := h.slots.take(fsm.Signer{Person: about.Person, SignIn: about.SignIn}.Holder(), hook.URL)
	if err != nil {
		return nil, err
	}
	defer release()

	id := make([]byte, 16)
	if _, err := io.ReadFull(h.random, id); err != nil {
		return nil, fmt.Errorf("evaluation: %w", err)
	}
	about.V = 1
	about.Evaluation = hex.EncodeToString(id)

	answer, err := h.answer(ctx, hook, about)
	var fault answerFault
	switch {
	case errors.As(err, &fault):
		return &broker.HookVerdict{Evaluation: about.Evaluation, Refused: true, Why: string(fault)}, err
	case err != nil:
		return &broker.HookVerdict{Evaluation: about.Evaluation, Refused: true, Why: "it did not answer"}, err
	default:
		return &broker.HookVerdict{Evaluation: about.Evaluation, Refused: answer.Verdict == hookRefuse,
			More: answer.Approvals, Why: answer.Why}, nil
	}
}

// answerFault is an error that says what is wrong with a hook's answer. It never quotes the answer. Do not reword these
// errors: the audit log stores them as the reason for the refusal, and SIEM rules may match them.
type answerFault string

func (s answerFault) Error() string { return string(s) }

func (h *Caller) answer(ctx context.Context, hook policy.Hook, about Question) (hookAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()

	body, err := json.Marshal(about, json.Deterministic(true))
	if err != nil {
		return hookAnswer{}, fmt.Errorf("evaluation: %w", err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, hook.URL, bytes.NewReader(body))
	if err != nil {
		return hookAnswer{}, fmt.Errorf("evaluation: %w", err)
	}
	request.Header.Set("Content-Type", "application/json")

	response, err := h.client.Do(request)
	if err != nil {
		return hookAnswer{}, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return hookAnswer{}, answerFault(fmt.Sprintf("it answered %d", response.StatusCode))
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, maxHookAnswer+1))
	if err != nil {
		return hookAnswer{}, err
	}
	if len(data) > maxHookAnswer {
		return hookAnswer{}, answerFault(fmt.Sprintf("its answer is larger than %d bytes", maxHookAnswer))
	}

	if err := signedBy(hook.Key, data, response.Header.Values(SignatureHeader)); err != nil {
		return hookAnswer{}, err
	}
	return decodeHookAnswer(data, about.Evaluation)
}

// signedBy checks that a hook's answer is signed with the given key, which comes from the policy. It runs on the raw
// bytes, before the answer is decoded.
func signedBy(key statement.Key, data []byte, signatures []string) error {
	if len(signatures) != 1 {
		return answerFault("its answer is not signed")
	}
	blob, err := base64.StdEncoding.Strict().DecodeString(signatures[0])
	if err != nil {
		return answerFault("its answer's signature is not in base64")
	}

	signers, err := statement.OpenPayload(SignatureKind, statement.Proof{Payload: data, Signatures: [][]byte{blob}})
	if err != nil || len(signers) != 1 {
		return errors.Join(answerFault("its answer's signature does not hold"), err)
	}
	if signers[0].Key != key {
		return answerFault("its answer is signed by another key than the policy names")
	}
	return nil
}

func decodeHookAnswer(data []byte, evaluation string) (hookAnswer, error) {
	var answer hookAnswer
	if err := statement.DecodeStrict(data, &answer); err != nil {
		return hookAnswer{}, errors.Join(answerFault("its answer is not understood"), err)
	}
	if err := statement.CheckText(answer.Why, maxWhy); err != nil {
		return hookAnswer{}, errors.Join(answerFault("its reason is no plain text of at most 200 bytes"), err)
	}
	if answer.Evaluation != evaluation {
		return hookAnswer{}, answerFault("its answer is to another evaluation")
	}

	fits := false
	switch answer.Verdict {
	case hookAllow, hookRefuse:
		fits = answer.Approvals == 0
	case hookDemand:
		fits = answer.Approvals >= 1 && answer.Approvals <= broker.MaxMore
	}
	if !fits {
		return hookAnswer{}, answerFault("its verdict is none that a hook may give")
	}
	return answer, nil
}
