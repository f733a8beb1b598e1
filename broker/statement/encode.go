package statement

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
)

// DecodeStrict reads exactly one JSON value in UTF-8. It refuses unknown, duplicate and case-variant members, and data
// after the value. The caller limits the size first.
func DecodeStrict(data []byte, into any) error {
	return json.Unmarshal(data, into, json.RejectUnknownMembers(true))
}

// Encode checks a body and returns its canonical payload.
func Encode(b Body) ([]byte, error) {
	if b == nil {
		return nil, errors.New("the signed message has no body")
	}
	kind := b.Header().Kind
	if err := b.check(); err != nil {
		return nil, fmt.Errorf("%.20s: %w", kind, err)
	}

	payload, err := json.Marshal(b, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("%.20s: %w", kind, err)
	}
	if len(payload) > MaxPayload {
		return nil, fmt.Errorf("%.20s: %d bytes is over the limit of %d", kind, len(payload), MaxPayload)
	}
	return payload, nil
}

// claimedKind returns the unverified kind that a payload names, without decoding it. It returns "" if the payload does
// not begin like a signed message.
func claimedKind(payload []byte) Kind {
	rest, hasHead := bytes.CutPrefix(payload, []byte(`{"v":1,"kind":"`))
	kind, _, _ := bytes.Cut(rest, []byte(`"`))
	if !hasHead || !matches(string(kind), lower, lower+"-", 20) {
		return ""
	}
	return Kind(kind)
}

// decodeAs reads a payload of one kind, checks it, and refuses every encoding but the canonical one.
func decodeAs[B Body](payload []byte) (Body, error) {
	if len(payload) > MaxPayload {
		return nil, fmt.Errorf("%d bytes is over the limit of %d", len(payload), MaxPayload)
	}
	var b B
	if err := DecodeStrict(payload, &b); err != nil {
		return nil, err
	}

	canonical, err := Encode(b)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(canonical, payload) {
		return nil, fmt.Errorf("%s: not in canonical form", b.kind())
	}
	return b, nil
}
