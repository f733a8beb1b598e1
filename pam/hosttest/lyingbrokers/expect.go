package lyingbrokers

import (
	"cmp"
	"encoding/json/v2"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/statement"
)

// More reasons why the host must refuse access. Package model does not have them, because it does not track the facts
// that they depend on, such as what this host has seen.
const (
	neverShown      model.Reason = "the host has no proof of the grant"
	seenExpired     model.Reason = "the host has seen the grant expire"
	boottimeOver    model.Reason = "the window is over by the boottime clock"
	clockBehind     model.Reason = "the host has seen a later time"
	leftPool        model.Reason = "the host has left its pool"
	badCertificate  model.Reason = "the certificate is forged or malformed"
	revisionLost    model.Reason = "the host has had a newer revision"
	hostCloned      model.Reason = "the host is a clone"
	lacksList       model.Reason = "the host may have lost revocations"
	otherUID        model.Reason = "the caller has another account's uid"
	notPermitted    model.Reason = "the role does not permit the certificate's extension"
	otherHolder     model.Reason = "the caller is not logged in as the grant's holder"
	callerIsCommand model.Reason = "the caller is an approved command"
	systemsAccount  model.Reason = "it is a system account, or has the uid of another"
)

// expectation predicts which access the host may allow. The upper bound is model.HostView, which assumes that brokers
// can use every message that was ever signed. expectation is stricter, because it counts only the messages, identity
// provider keys and times that this host has actually seen.
//
// It never asks the code under test (the host's ledger) what is valid. It asks the ledger only whether a message
// arrived, and which of several valid windows the host chose.
type expectation struct {
	s     *simulation
	world *model.World
	view  *model.HostView
	host  model.Host

	copies map[string]keyCopy // the keys that the host last fetched, by issuer
	times  seenTimes

	outage    model.Reason // why the host must refuse every new session right now; see attemptDespite
	needsList bool         // the host must refuse new sessions until it gets the full list of active grants

	// The host may have good reasons, of which the model knows nothing, to refuse a valid grant.
	mayRefuseAll  bool
	mayRefuseKey  map[string]bool
	mayRefuseSudo map[statement.Person]bool // users who may have logged in with a key that is now blocked
}

// held is what the host knows about one request.
type held struct {
	dossier broker.Dossier                 // every message that the host was shown
	keys    map[string][]model.ProviderKey // the provider keys that the host may have saved with the grant, by issuer

	isEnded, hasExpired bool
	mayProlong          bool       // this extension may keep running sessions alive; see noteExtension
	latestEnd           model.Time // when the grant ends on this host; once the grant has expired, this value is never lowered
	bootedAt            time.Time  // unit.bootedAt of the grant's first systemd unit in this boot; see noteUnits

	launcher *launcher // the process that was given the grant's command

	proof *proof // the model's cached verdict on dossier; nil if it must be computed
}

type proof struct {
	model.Grant
	why model.Reason
}

func newExpectation(s *simulation) *expectation {
	e := &expectation{s: s, world: &model.World{}, host: s.start.host.Model(),
		copies: map[string]keyCopy{}, mayRefuseKey: map[string]bool{}, mayRefuseSudo: map[statement.Person]bool{}}
	e.view = model.NewHostView(e.world, s.start.Model, e.host, string(s.start.identity))
	return e
}

func (e *expectation) now() model.Now {
	return model.Now{Wall: model.Time(e.s.wall()), True: model.Time(e.s.now())}
}

func (e *expectation) policy() *model.Policy { return e.view.Chain().Newest() }

// grant returns the model's verdict on a request, based on the host's policy and on only those messages that the host
// was shown.
func (e *expectation) grant(r *request) (model.Grant, model.Reason) {
	switch {
	case r.held.isEnded:
		return model.Grant{}, model.Ended
	case r.held.dossier.Request.Payload == nil:
		return model.Grant{}, neverShown
	case r.held.proof == nil:
		g, why := e.view.Chain().Prove(e.s.signer.GrantProof(r.held.dossier), e.published(r))
		r.held.proof = &proof{g, why}
	}
	if r.held.proof.why == model.OK && len(r.held.keys) > 0 {
		e.allowForSpareApprovals(r)
	}
	return r.held.proof.Grant, r.held.proof.why
}

// allowForSpareApprovals handles a grant that has more SSO approvals than it needs. If the host's window differs from
// the model's only because the host ignored such an approval, it adopts the host's window.
//
// Every approval can change the window. But a host stops looking for identity provider keys once the grant is valid, so
// it may never verify a surplus approval. We therefore accept any window that the model computes with a subset of the
// keys. This gives brokers nothing new, because they could have withheld that approval anyway.
func (e *expectation) allowForSpareApprovals(r *request) {
	if e.s.ledger == nil {
		return
	}

	host, isKnown := e.s.ledger.Lookup(r.stem)
	isHosts := func(g model.Grant) bool {
		return g.From == model.Time(host.From) && g.Until == model.Time(host.Certified)
	}
	if !isKnown || host.Refused != nil || isHosts(r.held.proof.Grant) {
		return
	}

	for _, keys := range subsets(e.published(r)) {
		if g, why := e.view.Chain().Prove(e.s.signer.GrantProof(r.held.dossier), keys); why == model.OK && isHosts(g) {
			r.held.proof.Grant = g
		}
	}
}

// subsets returns every subset of the keys, of which there must be only a few.
func subsets(all model.Published) []model.Published {
	found := []model.Published{{}}
	for url, keys := range all {
		for _, key := range keys {
			for _, without := range found {
				with := maps.Clone(without)
				with[url] = append(slices.Clip(with[url]), key)
				found = append(found, with)
			}
		}
	}
	return found
}

// stopped returns the reason why the host must refuse all grants, or model.OK.
func (e *expectation) stopped() model.Reason {
	if _, _, why := e.view.MayStart(model.Use{Grant: "none"}, e.now()); why != model.NoGrant {
		return why
	}
	switch {
	case e.hasLeftPool():
		return leftPool
	case e.times.isBehind(e.now().Wall):
		return clockBehind
	}
	return model.OK
}

func (e *expectation) hasLeftPool() bool {
	_, exists := e.policy().Pools[e.host.Pool]
	return e.host.Pool != "" && !exists
}

// mayStart returns the grant of r, and model.OK if a login or a sudo run may start under it now. Otherwise it returns
// the reason why not.
func (e *expectation) mayStart(r *request, u model.Use) (model.Grant, model.Reason) {
	g, why := e.grant(r)
	why = cmp.Or(e.outage, e.stopped(), why)
	if why != model.OK {
		return g, why
	}

	until, why := g.On(e.host, e.now().Wall)
	why = cmp.Or(why, g.Allows(u))
	switch {
	case why != model.OK:
		return g, why
	case r.held.hasExpired:
		return g, seenExpired
	case !r.held.bootedAt.IsZero() && r.held.bootedAt.Add(e.s.boot).Unix() >= int64(until):
		return g, boottimeOver
	case e.hasBlockedSigner(r):
		return g, model.KeyBlocked
	case e.needsList:
		return g, lacksList
	case u.Account == systemAccount || u.Account == aliasAccount:
		return g, systemsAccount
	}

	if e.times.isContactUncertain {
		e.view.Contact(e.now())
	}
	e.world.Published = e.published(r)
	u.Grant = g.ID
	_, _, why = e.view.MayStart(u, e.now())
	return g, why
}

func (e *expectation) hasBlockedSigner(r *request) bool {
	return len(e.mayRefuseKey) > 0 && slices.ContainsFunc(e.signers(r), e.view.HasBlocked)
}

func (e *expectation) signers(r *request) (keys []string) {
	d := r.held.dossier
	for _, p := range slices.Concat([]statement.Proof{d.Request}, d.Decisions, d.Certificates) {
		for _, signature := range e.s.signer.Signed(p).Signatures {
			keys = append(keys, signature.Key)
		}
	}
	return keys
}

// end returns when a grant's window ends on this host. It returns zero if the grant is invalid or does not apply to the
// host.
func (e *expectation) end(r *request) model.Time {
	g, why := e.grant(r)
	if why != model.OK {
		return 0
	}
	until, why := g.On(e.host, g.From)
	if why == model.NotYet || why == model.PolicyExpired { // These two reasons prevent new sessions, but do not shorten the window.
		until = g.Until
	}
	if until > r.held.latestEnd || (until != 0 && !r.held.hasExpired) {
		r.held.latestEnd = until
	}
	return until
}

// mayLast returns the time by which a session that began under grant r must end. It takes into account the extensions
// of r that the host has received.
func (e *expectation) mayLast(r *request, u model.Use) (until model.Time) {
	if r.held.isEnded || e.stopped() == model.HostRemoved {
		return 0
	}

	if g, why := e.grant(r); why == model.OK && g.Allows(continued(u, g)) == model.OK && !r.held.hasExpired {
		e.world.Published = e.published(r)
		until = min(e.end(r), e.view.MayLast(g.ID, continued(u, g)))
	}
	if until == 0 && !r.held.hasExpired {
		return 0
	}

	for _, next := range e.s.all {
		if next.extends == r && next.held.mayProlong && next.plan.Request.Role == r.plan.Request.Role &&
			e.isSameHolder(r, next) && !r.isCommand() && !next.isCommand() {
			if g, _ := e.grant(next); g.From <= r.held.latestEnd {
				until = max(until, e.mayLast(next, u))
			}
		}
	}
	return until
}

// continued adapts u for checking a session that is already running. The login key and the name of the holder's account
// matter only when a session starts. So it overwrites both with the values from grant g, which always pass the model's
// check.
func continued(u model.Use, g model.Grant) model.Use {
	switch {
	case u.Sudo:
		u.Account = cmp.Or(g.Rights.SudoFrom, g.Account)
	case !slices.Contains(roleAccounts, u.Account):
		u.Account = g.Account
	}
	if len(g.Keys) > 0 {
		u.Key = g.Keys[0]
	}
	return u
}

// isSameHolder reports whether two grants have the same requester. The names must match. Unless the policy lists both
// keys for that user, the keys must match too. A name from an identity provider is not enough, because all jobs of a CI
// rule share one name, and a provider can claim any name.
func (e *expectation) isSameHolder(a, b *request) bool {
	x := a.plan.Requester
	y := b.plan.Requester
	listed := e.policy().People[string(x.Person)].Keys
	return x.Person == y.Person && (x.Key.Public == y.Key.Public ||
		(slices.Contains(listed, string(x.Key.Public)) && slices.Contains(listed, string(y.Key.Public))))
}

// noteLoop is called before each run of the agent's main loop. It records the current time and which grants have
// expired, because the agent sees both in that run and must not forget them afterwards.
func (e *expectation) noteLoop() {
	wall := e.now().Wall
	e.times.noteLoop(wall, e.s.boot)
	for _, r := range e.s.all {
		g, why := e.grant(r)
		if why != model.OK || r.held.hasExpired {
			continue
		}
		e.end(r)
		if _, why := g.On(e.host, wall); why == model.Expired && e.isProvedByHost(r) {
			r.held.hasExpired = true
		}
		e.noteExtension(r)
	}
}

// noteExtension checks whether r is an extension that would currently pass the checks for starting a new session. If
// so, it sets mayProlong permanently. Only then may the extension keep the original grant's sessions alive.
func (e *expectation) noteExtension(r *request) {
	wall := e.now().Wall
	if r.extends != nil && !r.held.mayProlong && r.held.dossier.Request.Payload != nil {
		r.held.mayProlong = e.stopped() == model.OK && !e.hasBlockedSigner(r) && wall < e.policy().Expires &&
			newestDate(r.held.dossier) <= wall+maxAhead
	}
}

// newestDate returns the latest date of a request and its decisions.
func newestDate(d broker.Dossier) (newest model.Time) {
	for _, p := range append([]statement.Proof{d.Request}, d.Decisions...) {
		var head struct {
			Created model.Time `json:"created"`
		}
		if json.Unmarshal(p.Payload, &head) == nil {
			newest = max(newest, head.Created)
		}
	}
	return newest
}

func (e *expectation) isProvedByHost(r *request) bool {
	g, isKnown := e.s.ledger.Lookup(r.stem)
	return isKnown && g.Refused == nil
}

// noteUnits records the host's boot time according to its wall clock, as of when each grant's unit first started.
// checkSessions uses it to verify that setting the clock back later does not prolong the grant. The value is cleared if
// the grant stops applying to the host, because a new unit may be started for it later.
func (e *expectation) noteUnits() {
	for _, r := range e.s.all {
		if u := e.s.systemd.units[r.stem]; u != nil && r.held.bootedAt.IsZero() {
			r.held.bootedAt = u.bootedAt
		} else if u == nil && e.end(r) == 0 {
			r.held.bootedAt = time.Time{}
		}
	}
}

// noteStart updates the expectation after the agent has started, to match the state that the agent loads from disk.
func (e *expectation) noteStart() {
	e.times.noteStart()
	e.offerKeys()
	e.follow(nil)
	for _, r := range e.s.all {
		e.noteExtension(r)
	}
}

func (e *expectation) noteReboot() {
	e.times.noteReboot()
	clear(e.copies)
	for _, r := range e.s.all {
		r.held.bootedAt = time.Time{}
	}
}
