package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Request is a signed request that was verified against this client's policy history.
//
// The embedded fields are exactly as the requester signed them, except that Expires may be earlier. For example, if
// brokers will expire a request for 10:00 to 11:00 as soon as that period is over, Expires is 11:00.
type Request struct {
	statement.Request
	Dossier   broker.Dossier   // the signed messages
	Hash      statement.Hash   // the hash of the request's payload, by which decisions refer to it
	Signer    statement.Signer // the key that signed the request, and the signature's security key flags
	SignedIn  *policy.SignIn   // the claims of the request's verified SSO token, or nil
	Decisions []Decision       // the oldest first
	Needs     []broker.Need    // approvals that are missing
	Grant     *broker.Grant    // nil unless the request was granted
	Invalid   error            // why the request cannot become a grant, apart from missing approvals
	// Under is the policy under which this request was evaluated, with the requester's SSO groups applied. Normally it
	// is the current revision. If the grant has ended, it may be an earlier revision that still allowed the grant.
	Under        *policy.Document
	AwaitsBroker bool // the signed messages suffice for a grant, but the broker requires more

	// View and GrantView hold extra information from the brokers, which cannot be verified. The client never bases a
	// signed message on them. GrantView is set only by Client.Grant and Client.Wait.
	View      api.RequestView
	GrantView api.GrantView

	logIndex  *uint64        // the request's index in the audit log, if this client submitted it
	granted   *api.GrantView // the unverified grant that the brokers returned, if the request needed no approval
	grantedAt time.Time
}

// Decision is an approval or denial of a request, signed with one of its author's keys.
type Decision struct {
	statement.Decision
	Signer statement.Signer
	Counts bool // the author was allowed to make this decision, according to the policy in Request.Under

	SignedIn *policy.SignIn // the claims of the decision's verified SSO token, or nil
	// Unverified says why this client cannot verify the decision's token. If it is set, anybody could have forged the
	// decision, and it does not count.
	Unverified error

	opened statement.Opened
}

// ID returns the request's id.
func (r Request) ID() broker.RequestID { return r.Dossier.Stem().Request() }

// GrantID returns the id of the grant that the request is, or may become.
func (r Request) GrantID() broker.GrantID { return r.Dossier.Stem().Grant() }

// VerifyDossier verifies and decodes a grant proof. The request must be for this deployment, refer to a revision in the
// chain, and be signed with a key that the policy lists for the user or that their identity provider vouches for. Each
// decision must be on exactly this request. It does not use the network: tokens are verified with keys fetched earlier.
func (c *Client) VerifyDossier(d broker.Dossier) (Request, error) {
	chain := c.chainOfDossier(d)
	request, by, err := openStatement[statement.Request](chain, d.Request)
	if err != nil {
		return Request{}, fmt.Errorf("the request: %w", c.explainNoKey(request.SignIn.Issuer, err))
	}

	r := Request{Request: request, Dossier: d, Hash: d.Request.Hash(), Signer: by.signer, SignedIn: by.signIn}
	for _, proof := range d.Decisions {
		decision, by, err := openStatement[statement.Decision](chain, proof)
		if err != nil && !errors.Is(err, idtoken.ErrNoKey) {
			return Request{}, fmt.Errorf("a decision on %s: %w", r.ID(), err)
		}
		if decision.Request != r.Hash {
			return Request{}, fmt.Errorf("a decision by %s is for another request, not %s", decision.Person, r.ID())
		}
		r.Decisions = append(r.Decisions, Decision{Decision: decision, Signer: by.signer, SignedIn: by.signIn,
			Unverified: c.explainNoKey(decision.SignIn.Issuer, err), opened: by.opened})
	}
	slices.SortStableFunc(r.Decisions, func(a, b Decision) int { return int(a.Created - b.Created) })

	under := r.prove(chain, c.Clock())
	if r.Grant != nil && r.unverified() == nil {
		if err := hostverify.CheckApprovals(hostverify.Trust{Chain: chain}, d); err != nil {
			return Request{}, err
		}
	}

	r.Under = under.Current().As(r.SignedIn)
	// A denial also counts if it was valid under the revision that it refers to. It therefore stays valid after its
	// author replaces their key.
	for i, d := range r.Decisions {
		r.Decisions[i].Counts = r.decidesUnder(under, d) ||
			(d.Verdict == statement.Deny && r.decidesUnder(chain.Until(d.Policy.Revision), d))
	}

	if c.Owns(r) {
		c.keepKeys(r)
	}
	return r, nil
}

// VerifyDossierContext is like VerifyDossier, but first fetches the identity providers' keys that the grant proof
// needs.
func (c *Client) VerifyDossierContext(ctx context.Context, d broker.Dossier) (Request, error) {
	c.fetchForDossier(ctx, d)
	return c.VerifyDossier(d)
}

// decidesUnder reports whether the chain's newest revision allows the author of d to approve or deny the request. If d
// has an SSO token, the token is verified again, because the claims in d.SignedIn may have been evaluated under an
// older revision.
func (r Request) decidesUnder(chain policy.Chain, d Decision) bool {
	signIn := d.SignedIn
	err := d.Unverified
	if signIn != nil {
		signIn, err = broker.Identify(chain, d.opened)
	}
	doc := chain.Current().As(signIn)
	takesTap := !d.Signer.ByPasskey() || d.Verdict == statement.Deny || doc.Roles[r.Role].Passkeys > 0
	mayDecide := broker.MayDecide(doc, r.Request, d.Person, d.Created)
	if d.Verdict == statement.Deny {
		mayDecide = d.Person != r.Person && broker.MayRevoke(doc, d.Person, r.Role)
	}
	return err == nil && signsFor(doc, d.Person, d.Signer) && takesTap && !signIn.SameSubject(r.SignedIn) && mayDecide
}

// unverified returns an error if the token of any decision could not be verified.
func (r Request) unverified() error {
	for _, d := range r.Decisions {
		if d.Unverified != nil {
			return cannotVerify("a decision on "+string(r.ID()), d.Unverified)
		}
	}
	return nil
}

// cannotVerify wraps an error from explainNoKey with the name of the thing that could not be verified.
func cannotVerify(what string, err error) error {
	var cause *broker.Error
	if !errors.As(err, &cause) {
		return err
	}
	return broker.Refusef(cause.Kind, cause.Hint, "%s cannot be verified: %w", what, cause)
}

// CutShortBy returns the SSO session whose expiry shortened the grant's window, or nil.
func (r Request) CutShortBy() *policy.SignIn {
	s := r.FirstSignInToEnd()
	if s == nil || r.Grant == nil || s.Until != r.Grant.Until || r.Grant.From.Add(r.Duration) <= s.Until {
		return nil
	}
	return s
}

// FirstSignInToEnd returns the SSO session that expires first among those of the request and its approvals, or nil if
// none uses SSO.
func (r Request) FirstSignInToEnd() *policy.SignIn {
	first := r.SignedIn
	for _, d := range r.Decisions {
		if s := d.SignedIn; s != nil && d.Counts && d.Verdict == statement.Approve && (first == nil || s.Until < first.Until) {
			first = s
		}
	}
	return first
}

// prove computes r.Grant from the signed messages, as a host would. It returns the policy history up to the revision
// that it used, which is normally the current revision. If the grant has ended and the current revision no longer
// allows it, an earlier revision is used.
//
// The brokers' claim that the grant ended early (Dossier.Ended) is copied to the grant without verification. That is
// safe, because the claim can only take access away.
func (r *Request) prove(chain policy.Chain, now statement.Time) policy.Chain {
	open := r.Dossier
	open.Ended = nil
	under := chain
	grant, refused := broker.Prove(chain, open)
	isGrant := refused == nil
	if !isGrant {
		past, err := hostverify.ProveGrant(hostverify.Trust{Chain: chain}, open)
		grant = past.Body()
		isGrant = err == nil && (r.Dossier.Ended != nil || past.Body().Until <= now)
		under = past.Chain()
	}

	if isGrant {
		grant.Ended = r.Dossier.Ended
		r.Grant = &grant
		return under
	}

	r.Needs = possibleNeeds(chain.Current(), r.Role, broker.Needs(chain, open, now))
	if len(r.Needs) == 0 {
		r.Invalid = refused
	}
	return chain
}

var errNewerRevision = errors.New("which is newer than the one known here")

// openStatement verifies and decodes a signed message of type B. The message must be for this deployment, and must
// refer to a revision in the chain. The signing key must belong to the message's author, either now or under that
// revision.
//
// If the identity provider's key is missing (idtoken.ErrNoKey), the unverified body is returned along with the error.
func openStatement[B statement.Body](chain policy.Chain, proof statement.Proof) (B, author, error) {
	var none B
	opened, err := statement.Open(proof)
	if err != nil {
		return none, author{}, err
	}

	body, fits := opened.Body.(B)
	head := opened.Body.Header()
	if !fits {
		return none, author{}, fmt.Errorf("it is a signed message of kind %s", head.Kind)
	}
	if head.Deployment != chain.Deployment() {
		return none, author{}, fmt.Errorf("it is for another deployment")
	}
	switch chain.Place(head.Policy) {
	case policy.Ahead:
		return none, author{}, fmt.Errorf("it refers to policy revision %d, %w", head.Policy.Revision, errNewerRevision)
	case policy.Foreign:
		return none, author{}, fmt.Errorf("it refers to a policy revision %d that differs from the one known here", head.Policy.Revision)
	case policy.Known:
	}

	if !head.SignIn.IsZero() {
		by, err := authorBySignIn(chain, opened)
		return body, by, err
	}

	signer := opened.Signers[0]
	then, _ := chain.At(head.Policy.Revision)
	if !signsFor(then, head.Person, signer) && !signsFor(chain.Current(), head.Person, signer) {
		return none, author{}, fmt.Errorf("key %s does not belong to %s", signer.Key.Fingerprint(), head.Person)
	}
	return body, author{signer: signer}, nil
}

// author identifies who signed a message.
type author struct {
	signer statement.Signer
	signIn *policy.SignIn
	opened statement.Opened // set only if the message has an SSO token
}

func authorBySignIn(chain policy.Chain, opened statement.Opened) (author, error) {
	by := author{signer: statement.Signer{Key: opened.Signers[0].Key}, opened: opened}
	var err error
	if by.signIn, err = broker.Identify(chain, opened); err != nil {
		then, refused := broker.Identify(chain.Until(opened.Body.Header().Policy.Revision), opened)
		if refused != nil {
			return by, err
		}
		by.signIn = then
	}
	// Any software can set the signature flags that say "a security key was touched". Keep those flags only if the
	// policy lists the key.
	if by.signIn.Listed {
		by.signer = opened.Signers[0]
	}
	return by, nil
}

// verifyView verifies the request that a broker returned for an ID.
//
// The broker may say that a request is pending although its signed messages suffice, for example because a hook demands
// another approval, or an approval lacks the TOTP code that the role requires. That is accepted without proof, because
// it can only delay access.
func (c *Client) verifyView(view api.RequestView, id string) (Request, error) {
	r, err := c.verifyNamed(view.Dossier, id)
	if err != nil {
		return r, err
	}

	r.View = view
	if view.ExpiresAt == r.At.Add(r.Duration) && r.At != 0 {
		r.Expires = min(r.Expires, view.ExpiresAt)
	}
	if err := r.unverified(); err != nil && r.Grant == nil && (view.State == api.Approved || view.State == api.Denied) {
		return Request{}, err
	}

	if r.Grant != nil && r.State(c.Clock()) == api.Withdrawn && c.hadHook(r) {
		r.Grant = nil // the request was withdrawn while it waited for the extra approvals that a hook demanded
	}
	if r.Grant != nil && (r.Grant.Ended == nil || r.missedWindow()) && (view.State == api.Pending || view.State == api.Expired) {
		r.AwaitsBroker = true
		r.Grant = nil
		r.Under = c.chain.Current().As(r.SignedIn)
		r.Needs = possibleNeeds(r.Under, r.Role, view.Needs)
	}
	return r, nil
}

func (c *Client) hadHook(r Request) bool {
	doc, known := c.chain.At(r.Policy.Revision)
	return known && doc.Roles[r.Role].Hook != nil
}

// verifyNamed verifies a grant proof, and checks that it matches the requested ID or ID prefix.
func (c *Client) verifyNamed(d broker.Dossier, id string) (Request, error) {
	r, err := c.VerifyDossier(d)
	if errors.Is(err, idtoken.ErrNoKey) {
		return r, cannotVerify(string(d.Stem().Request()), err)
	}
	// The client's policy is out of date. Return an error of kind Unavailable, which makes Client.Wait try again.
	if errors.Is(err, errNewerRevision) {
		return r, cmp.Or(c.refuseWhileBehind(id, err), error(broker.Refusef(broker.Unavailable,
			"try again; if that does not help, tell an operator", "%s cannot be verified yet: %v", id, err)))
	}
	if err != nil {
		return r, cmp.Or(c.refuseWhileBehind(id, err), error(broker.Refusef(broker.Denied,
			"do not approve or deny it; tell an operator", "the broker's copy of %s failed verification: %v", id, err)))
	}

	if stem := BareID(id); stem == "" || !strings.HasPrefix(string(d.Stem()), stem) {
		return r, broker.Refusef(broker.Denied, "do not approve or deny anything; tell an operator",
			"asked the broker for %s, but it returned %s", id, r.ID())
	}
	return r, nil
}

// BareID strips the leading r- or g- from an ID or ID prefix.
func BareID(id string) string {
	for _, prefix := range []string{"r-", "g-"} {
		if rest, cut := strings.CutPrefix(id, prefix); cut {
			return rest
		}
	}
	return id
}

// CheckID returns an error unless id could be a request or grant ID, or a prefix of one.
func CheckID(id string) error {
	if stem := BareID(id); stem == "" || strings.Trim(stem, "abcdefghijklmnopqrstuvwxyz234567") != "" {
		return &broker.Error{Kind: broker.Invalid, Hint: "pim-ssh status", Err: ErrArgument,
			Msg: fmt.Sprintf("%q is not an id: expected r-… or g-…, or the first characters of one", id)}
	}
	return nil
}

// State returns the request's state. It is derived from the signed messages, except that Dossier.Ended is unverified.
func (r Request) State(now statement.Time) api.State {
	switch ended := r.Dossier.Ended; {
	case ended != nil && ended.How == broker.EndedByWithdraw:
		return api.Withdrawn
	case ended != nil && (ended.How == broker.EndedByRestore || (ended.How == broker.EndedByRevoke && r.Grant == nil)):
		return api.Expired
	case r.denied() != nil:
		return api.Denied
	case r.Grant != nil:
		return api.Approved
	case now > r.Expires || r.OutlivedSignIn(now) != nil:
		return api.Expired
	}
	return api.Pending
}

// OutlivedSignIn returns the SSO session that expired while the request was waiting for approvals, or nil. Such a
// request can no longer be granted.
func (r Request) OutlivedSignIn(now statement.Time) *policy.SignIn {
	if s := r.FirstSignInToEnd(); s != nil && r.Grant == nil && s.Until <= min(now, r.Expires) {
		return s
	}
	return nil
}

// missedWindow reports whether brokers ended a scheduled request because its whole window passed before it was
// approved.
func (r Request) missedWindow() bool {
	return r.Dossier.Ended != nil && r.Dossier.Ended.At > r.Expires && r.Expires == r.At.Add(r.Duration)
}

// Orphaned reports whether this request is an extension that was cancelled while pending, because the grant that it
// would have extended was ended early.
func (r Request) Orphaned() bool {
	return r.Grant == nil && r.Dossier.Ended != nil && r.Dossier.Ended.How == broker.EndedByRevoke && r.Extends != ""
}

// denied returns the decision that denied the request.
func (r Request) denied() *Decision {
	for i, d := range r.Decisions {
		if d.Counts && d.Verdict == statement.Deny {
			return &r.Decisions[i]
		}
	}
	return nil
}

// Refusal returns why the request was not granted, or nil if it is pending or approved.
func (r Request) Refusal(now statement.Time) *broker.Error {
	switch state := r.State(now); state {
	case api.Pending, api.Approved:
		return nil
	case api.Denied:
		text := fmt.Sprintf("%s denied %s", r.denied().Person, r.ID())
		if why := r.denied().Reason; why != "" {
			text += ": " + why
		}
		return broker.Refusef(broker.Denied, "", "%s", text)
	case api.Withdrawn:
		return broker.Refusef(broker.Conflict, "", "%s was withdrawn", r.ID())
	case api.Expired:
		if r.missedWindow() {
			return broker.Refusef(broker.Expired, "", "%s expired at %s, when its window would have ended", r.ID(), r.Expires)
		}
		wasStopped := r.Dossier.Ended != nil && r.Dossier.Ended.How == broker.EndedByRevoke
		if wasStopped && r.Invalid != nil {
			return broker.Refusef(broker.Expired, "", "%s has ended, and can no longer be granted: %v", r.ID(), r.Invalid)
		}
		if r.Orphaned() {
			return broker.Refusef(broker.Expired, "",
				"%s has ended: either %s, which it would have extended, was ended or shortened, or a key that signed it was blocked", r.ID(),
				r.Extends)
		}
		if wasStopped {
			return broker.Refusef(broker.Expired, "", "%s has ended: a key that signed or approved it was blocked, or the policy changed",
				r.ID())
		}
		if s := r.OutlivedSignIn(now); s != nil {
			return broker.Refusef(broker.Expired, "", "%s expired at %s, together with the SSO session of %s", r.ID(), s.Until, s.Person)
		}
		return broker.Refusef(broker.Expired, "", "%s expired without a decision", r.ID())
	default:
		return broker.Refusef("", "", "%s is in state %q, which this program does not know", r.ID(), state)
	}
}

// Find fetches and verifies a request by its ID, its grant's ID, or a prefix of either.
func (c *Client) Find(ctx context.Context, id string) (Request, error) {
	if err := CheckID(id); err != nil {
		return Request{}, err
	}

	reads, err := c.API(ctx)
	if err != nil {
		return Request{}, err
	}
	view, err := reads.Request(ctx, id)
	if err != nil {
		return Request{}, err
	}

	c.fetchForDossier(ctx, view.Dossier)
	r, err := c.verifyView(view, id)
	if err == nil {
		c.keepKeys(r)
	}
	return r, err
}

// Grant fetches a grant by its ID or an ID prefix. It fails unless the signed messages from the broker prove the grant.
func (c *Client) Grant(ctx context.Context, id string) (Request, error) {
	if err := CheckID(id); err != nil {
		return Request{}, err
	}
	reads, err := c.API(ctx)
	if err != nil {
		return Request{}, err
	}
	view, err := reads.Grant(ctx, id)
	if err != nil {
		return Request{}, err
	}
	return c.verifyGrant(ctx, view, id)
}

func (c *Client) verifyGrant(ctx context.Context, view api.GrantView, id string) (Request, error) {
	c.fetchForDossier(ctx, view.Dossier)
	r, err := c.verifyNamed(view.Dossier, id)
	if err == nil && r.Grant == nil {
		err = r.unverified()
	}
	if err == nil && r.Grant == nil {
		err = broker.Refusef(broker.Missing, "pim-ssh show "+string(r.ID()),
			"%s is not a grant: the signed messages from the broker do not prove one", r.ID())
	}
	r.GrantView = view
	return r, err
}

// VerifyGrantView verifies a grant that a broker shows in a list, and fetches from providers the keys that it needs.
func (c *Client) VerifyGrantView(ctx context.Context, view api.GrantView) (Request, error) {
	return c.verifyGrant(ctx, view, string(view.ID))
}

// VerifyViewContext is like VerifyView, but first fetches the identity providers' keys that the request needs.
func (c *Client) VerifyViewContext(ctx context.Context, view api.RequestView) (Request, error) {
	c.fetchForDossier(ctx, view.Dossier)
	return c.VerifyView(view)
}

// VerifyView verifies a request from a broker's list. Like VerifyDossier, it does not use the network.
func (c *Client) VerifyView(view api.RequestView) (Request, error) {
	return c.verifyView(view, string(view.ID))
}
