package report

import (
	"cmp"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// credential is what a block can name: an SSH key, an SSO subject at its identity provider, or a workload identity.
type credential struct {
	key      statement.Key
	issuer   statement.IssuerName
	subject  string
	workload statement.Person
}

// credentialUse is what the audit log says about a credential.
type credentialUse struct {
	changes []blockChange

	// These fields are only for SSO subjects.
	signer      statement.Person // who has signed with the subject
	formerOwner statement.Person // the user who had the subject until the policy removed them
}

// blockChange is a block or an unblock.
type blockChange struct {
	event.Header
	isLifted bool
}

// blockIn returns the block or unblock in an event, with its credentials. Other events have no credentials.
func blockIn(ev event.Event) (block statement.SubjectBlock, named []credential) {
	proof, _ := event.ProofOf(ev)
	switch ev.(type) {
	case *event.KeysBlocked, *event.KeysUnblocked:
		ofKeys := summary.Body[statement.Block](proof)
		for _, key := range ofKeys.Keys {
			named = append(named, credential{key: key})
		}
		block = statement.SubjectBlock{Of: ofKeys.Of, Lift: ofKeys.Lift, Why: ofKeys.Why}
	case *event.SubjectBlocked, *event.SubjectUnblocked:
		block = summary.Body[statement.SubjectBlock](proof)
		named = []credential{{issuer: block.Issuer, subject: block.Subject}}
		if block.Subject == "" {
			named = []credential{{workload: block.Of}}
		}
	}
	return block, named
}

// followCredentials notes blocks, and the SSO subjects that users sign with. Events may come in any order.
func (p *period) followCredentials(ev event.Event, row summary.Event) {
	block, named := blockIn(ev)
	for _, c := range named {
		use := lists.GetOrAdd(p.credentials, c)
		use.changes = append(use.changes, blockChange{ev.Head(), block.Lift})
	}
	if _, isRefused := ev.(*event.StatementRefused); !isRefused && row.SignIn != nil && row.SignIn.Subject != "" {
		c := credential{issuer: row.SignIn.Issuer, subject: row.SignIn.Subject}
		user := statement.Person(row.Actor)
		lists.GetOrAdd(p.credentials, c).signer = user
		p.subjects[user] = lists.AppendNew(p.subjects[user], c)
	}
}

// blockedSince returns since when a credential has been blocked, or zero if it is not blocked at the period's end.
func (p *period) blockedSince(c credential) (since statement.Time) {
	changes := lists.GetOrAdd(p.credentials, c).changes
	slices.SortFunc(changes, func(a, b blockChange) int { return cmp.Compare(a.Index, b.Index) })
	for _, change := range changes {
		since = cmp.Or(since, change.At)
		if change.isLifted {
			since = 0
		}
	}
	return since
}
