package policy

import (
	"fmt"

	"pim-ssh/broker/statement"
)

// This file prepares a revision for signing. Whoever receives the revision checks it again, with Parse.

// Draft checks the document and returns the canonical payload that stewards sign. Version and kind may be zero. The
// document itself does not change.
func Draft(doc Document) ([]byte, error) {
	if doc.V == 0 && doc.Kind == "" {
		doc.V = doc.MinVersion()
		doc.Kind = statement.KindPolicy
	}
	doc = doc.Sorted()
	if err := doc.Check(); err != nil {
		return nil, err
	}

	payload, err := Encode(&doc)
	if err != nil {
		return nil, err
	}
	if len(payload) > statement.MaxPolicy {
		return nil, fmt.Errorf("the policy is %d bytes, but the limit is %d", len(payload), statement.MaxPolicy)
	}
	return payload, nil
}

// Size returns an upper bound on the size of the drafted document: its current size, plus an allowance for the fields
// that Chain.Next fills in.
func (d *Document) Size() int {
	const filledIn = 200
	payload, err := Encode(d)
	if err != nil {
		return 0 // the caller will get this error later, from Draft
	}
	return len(payload) + filledIn
}

// Next returns a copy of doc that is numbered as the chain's next revision, refers to the current revision's hash, and
// has the given expiry. It keeps the chain's format version, unless the document needs a newer version. To validate the
// result and get the bytes to sign, pass it to Draft.
func (c Chain) Next(doc Document, expires statement.Time) Document {
	if len(c.links) > 0 {
		doc.V = c.Current().V
	}
	doc.V = max(doc.V, doc.MinVersion())
	doc.Kind = statement.KindPolicy
	doc.Expires = expires
	doc.owners = nil

	doc.Revision = uint64(len(c.links)) + 1
	doc.Previous = ""
	doc.Stops = ""
	if len(c.links) > 0 {
		doc.Previous = c.links[len(c.links)-1].hash.String()
	}
	return doc
}

// Stop returns a revision that cancels the delayed revision with the given hash. The result is the same whichever
// steward signs it.
func (c Chain) Stop(waiting statement.Hash) Document {
	stop := c.Next(*c.Current(), c.Current().Expires)
	stop.Pins = nil
	stop.Stops = waiting.String()
	return stop
}
