package policy

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"sync"

	"pim-ssh/broker/statement"
)

// link is the compact, immutable form in which a Chain stores one verified revision. It usually takes about a kilobyte.
type link struct {
	hash    statement.Hash
	by      authority
	size    uint32          // length of the full payload
	packed  statement.Proof // the signed revision; if l.base is set, the payload holds only the differences from it
	base    *link
	changed []byte // which parts of the policy this revision changed; see topics.go
}

// with returns the chain with one more revision, which the caller must have verified.
func (c Chain) with(doc *Document, p statement.Proof, by authority) Chain {
	c.view = nil
	l := &link{
		hash:    p.Hash(),
		by:      by,
		size:    uint32(len(p.Payload)),
		packed:  p,
		changed: changedTopics(c.Current(), doc),
	}

	if doc.Revision > 1 {
		base := c.links[baseOf(doc.Revision)-1]
		l.packed.Payload = makeDelta(doc.Revision, base.proof().Payload, p.Payload)
		if len(l.packed.Payload) < len(p.Payload) {
			l.base = base
		}
	}

	c.links = append(slices.Clip(c.links), l)
	c.newest = doc
	return c
}

// proof returns the revision as stewards signed it.
func (l *link) proof() statement.Proof {
	capacity := l.size + l.size/8
	payload := l.payload(make([]byte, 0, capacity), make([]byte, 0, capacity))
	return statement.Proof{Payload: payload, Signatures: l.packed.Signatures}
}

// payload rebuilds the revision's full payload. It recursively rebuilds the base revision, and applies this revision's
// differences to that. The arguments are scratch buffers, which swap roles at each level so that the output never
// overwrites the base.
func (l *link) payload(buffer, other []byte) []byte {
	if l.base == nil {
		return l.packed.Payload
	}
	_, steps := cutDelta(l.packed.Payload)
	base := l.base.payload(other, buffer)
	payload, _ := applyDelta(buffer, base, steps) // cannot fail, because makeDelta wrote the steps
	return payload
}

// decode parses the revision without checking its rules and signatures again.
func (l *link) decode() (*Document, error) {
	p := l.proof()
	if p.Hash() != l.hash {
		return nil, errDelta
	}
	if version := VersionOf(p.Payload); version > Version {
		return nil, fmt.Errorf("policy format version %d needs a newer release", version)
	}
	doc := new(Document)
	if err := json.Unmarshal(p.Payload, doc, json.RejectUnknownMembers(true), uncheckedKeys); err != nil {
		return nil, err
	}
	doc.index()
	return doc, nil
}

// uncheckedKeys is a JSON option that decodes SSH keys without validating them. It saves time in link.decode, where the
// keys were already validated when the revision was verified.
var uncheckedKeys = json.WithUnmarshalers(json.UnmarshalFromFunc(func(d *jsontext.Decoder, key *statement.Key) error {
	token, err := d.ReadToken()
	*key = statement.Key(token.String())
	return err
}))

// decoded caches older revisions that have been decoded on demand.
var decoded = struct {
	sync.Mutex
	docs map[*link]*Document
	size uint32 // total payload size of docs
}{docs: map[*link]*Document{}}

// Revisions are evicted from the cache only if it exceeds both of these limits, on total payload size and on the number
// of revisions.
const (
	decodedBytes     = 1 << 20
	decodedRevisions = 8
)

// document returns the decoded revision, from the cache if possible.
func (l *link) document() *Document {
	decoded.Lock()
	defer decoded.Unlock()
	if doc := decoded.docs[l]; doc != nil {
		return doc
	}

	doc, err := l.decode()
	if err != nil {
		// Panic instead of skipping the revision. Old revisions still limit existing grants, so skipping one could give
		// more access.
		panic(fmt.Sprintf("verified policy %s has changed in memory: %v", l.hash, err))
	}

	decoded.size += l.size
	for other := range decoded.docs { // evict in random order
		if decoded.size <= decodedBytes || len(decoded.docs) < decodedRevisions {
			break
		}
		decoded.size -= other.size
		delete(decoded.docs, other)
	}
	decoded.docs[l] = doc
	return doc
}
