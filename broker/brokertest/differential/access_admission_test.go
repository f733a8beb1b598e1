package differential

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
)

// edgeHost belongs to a pool whose host names end in a domain.
var edgeHost = generate.Host{Name: "edge1.example", Pool: "edge", Admitted: generate.Hosts[0].Admitted}

// compareAdmission checks that the product and the model agree on whether a token admits a machine, and as which host.
func (a *accessCase) compareAdmission() error {
	then := a.earlier()
	admission := then.Admission(generate.Pick(a.Rand, generate.Hosts[2], generate.Hosts[4],
		generate.Pick(a.Rand, generate.Hosts[3], edgeHost)))
	a.flaws = nil
	if a.chance(60) {
		a.flaws = []string{then.SpoilAdmission(admission)}
	}
	body := admission.Token
	proof := a.signToken(admission)
	a.proofs = []statement.Proof{proof}

	why, err := a.compareAdmissionAt(body.Created, body, proof)
	if why == model.OK {
		end := min(body.Expires, body.NotAfter)
		for _, now := range []statement.Time{end + 1, generate.Near(a.Rand, generate.Pick(a.Rand, end,
			body.Created.Add(-statement.MaxAhead), body.Created.Add(a.d.Chain.Current().Machines["web-vm"].Lasts)))} {
			_, disagreement := a.compareAdmissionAt(now, body, proof)
			err = cmp.Or(err, disagreement)
		}
	}
	if err = cmp.Or(err, a.compareOwnToken(proof, why)); err != nil || a.chance(50) {
		return err
	}
	return a.compareEnrolment(body, proof)
}

// signToken signs a token alone, or as part of a batch.
func (a *accessCase) signToken(admission *generate.Admission) statement.Proof {
	if a.chance(25) {
		var flaw generate.BatchFlaw
		if a.flaws == nil && a.chance(50) {
			flaw = generate.Pick(a.Rand, generate.BatchFlaws...)
			a.flaws = []string{"batch: " + flaw.Name}
			a.Count("flaw: " + a.flaws[0])
		}
		if proof, isBatched := a.d.BatchedHostToken(admission, flaw); isBatched {
			return proof
		}
	}
	return a.d.HostToken(admission)
}

func (a *accessCase) compareAdmissionAt(now statement.Time, body statement.HostToken,
	proof statement.Proof) (model.Reason, error) {
	if body.Pool == "" {
		now = min(now, body.Expires) // brokers check the expiry of an operator's token themselves
	}
	token, err := hostverify.VerifyNewToken(a.d.Chain, proof, now)
	if err == nil && body.Pool == "" {
		err = poolenrol.CheckOutside(a.d.Chain.Current(), token.Body())
	}
	want, why := a.d.Model.Admit(a.d.Signed(proof), a.d.Published(), model.Time(now))
	if disagreement := a.agree("the host's token at "+now.String(), err, why); disagreement != nil || err != nil {
		return why, disagreement
	}
	got := token.Body()
	if string(got.Name) != want.Name || string(got.Pool) != want.Pool || !maps.Equal(got.Labels, want.Labels) ||
		model.Time(got.AdmittedAt()) != want.Admitted {
		return why, fmt.Errorf("the product admits %+v, but the model %+v", got, want)
	}
	a.Count("admitted: by " + admitter(got))
	if len(got.Batch) > 0 {
		a.Count("admitted: in a batch")
	}
	return why, nil
}

// compareOwnToken compares the product with the model for a host that verifies its own token. Such a host checks
// neither times nor a provider's signature, so cases that fail those checks are skipped.
func (a *accessCase) compareOwnToken(proof statement.Proof, why model.Reason) error {
	checked := []model.Reason{model.OK, model.BadSignature, model.OtherDeployment, model.UnknownRevision,
		model.UnlistedKey, model.NotAdmin, model.MissingMFA, model.UnboundToken, model.WrongClaims}
	if !slices.Contains(checked, why) {
		return nil
	}
	_, err := hostverify.VerifyToken(a.d.Chain, proof)
	return a.agree("the token, on its host", err, why)
}

// compareReport checks that only a host's identity key signs its reports.
func (a *accessCase) compareReport(host hostverify.Host) error {
	r := statement.Report{Head: a.d.Head(statement.KindReport, generate.Start), Sequence: 1,
		What:    statement.SessionRefused,
		Service: "sshd", Account: "root", At: generate.Start, Why: "no grant"}
	r.Host = generate.Pick(a.Rand, host.Name(), host.Name(), host.Name()+"0")
	key := generate.PlainKey(generate.Pick(a.Rand, "host", "host", "stranger"))
	why := model.WrongKey
	if r.Host == host.Name() && key.Public == host.Identity() {
		why = model.OK
	}
	proof := a.d.Sign(&r, generate.Actor{Key: key})
	_, opened, err := statement.OpenAs[statement.Report](proof)
	if err != nil {
		return err
	}
	_, err = host.Report(proof)
	return cmp.Or(a.agree("the report", err, why),
		a.agree("the report, at a broker", hostverify.CheckReporter(opened, host.Name(), host.Identity()), why))
}

func admitter(token statement.HostToken) string {
	switch {
	case token.Pool == "":
		return "an operator"
	case token.SignIn.IsZero():
		return "a pool's key"
	}
	return "the instance"
}

// enrol signs an enrolment with a token. isHonest is false if the enrolment does not fit its token.
func (a *accessCase) enrol(body statement.HostToken, token statement.Proof) (p statement.Proof, isHonest bool) {
	once := generate.KeyFor(body.Key)
	identity := generate.PlainKey("host")
	stranger := generate.PlainKey("stranger")
	e := statement.Enrolment{Head: a.d.Head(statement.KindEnrolment, body.Expires), Token: token,
		MachineID: statement.Hash{1}, Identity: identity.Public, HostKeys: []statement.Key{identity.Public}}
	e.Host = body.Name
	e.Deployment = body.Deployment
	switch a.Rand.IntN(24) {
	case 0:
		once = stranger
	case 1:
		identity = stranger
	case 2:
		once, identity = identity, once
	case 3:
		e.Host += "0"
	case 4:
		e.Deployment = statement.Hash{1}
	case 5:
		e.Created++
		isHonest = body.Pool != "" // a host that was dropped from its pool returns with its old token
	default:
		isHonest = true
	}
	return a.d.Sign(&e, generate.Actor{Key: once}, identity), isHonest
}

// compareEnrolment compares the product with the model for a reader that verifies an enrolment later. An operator's
// token is checked against the revision that it names, and a pool's token against the newest revision.
func (a *accessCase) compareEnrolment(body statement.HostToken, token statement.Proof) error {
	proof, isHonest := a.enrol(body, token)
	admit := func(d *generate.Deployment) model.Reason {
		_, why := d.Model.Admit(a.d.Signed(token), a.d.Published(), model.Time(body.Created))
		return why
	}
	why := admit(a.d)
	whyNow := why
	if body.Pool == "" {
		why = admit(a.d.At(body.Policy.Revision))
	}
	if !isHonest {
		why = model.Malformed
	}
	var host hostverify.Host
	claim, err := hostverify.OpenEnrolment(proof)
	if err == nil {
		host, err = claim.Verify(hostverify.Trust{Chain: a.d.Chain, CurrentPools: true}, false)
	}
	if disagreement := a.agree("the enrolment", err, why); disagreement != nil || err != nil {
		a.Count("enrolment: refused")
		if disagreement == nil && isHonest && body.Pool != "" && slices.Contains(refusedByPool, why) {
			return a.compareFormerMember(claim, admit(a.d.At(body.Policy.Revision)))
		}
		return disagreement
	}
	got := host.Token().Body().Labels
	want := a.d.Chain.Current().LabelsOf(body.Name, body.Pool, body.Labels)
	if !maps.Equal(got, want) {
		return fmt.Errorf("a reader gives the host the labels %v, but the policy %v", got, want)
	}
	signer := host.Token().Signer()
	if owner, isListed := a.d.Chain.Current().KeyOwner(signer); isListed && owner != a.signerOf(token) {
		return nil // the key has passed to another user, who may be an operator too
	}
	isFormer := slices.Contains([]model.Reason{model.UnlistedKey, model.NotAdmin, model.MissingMFA}, whyNow)
	if isInDoubt := host.Doubt() != nil; isInDoubt != isFormer && whyNow != model.NotInPool {
		return fmt.Errorf("the enrolment's doubt is %q, but the model says %q of its token", host.Doubt(), whyNow)
	}
	if !isFormer {
		a.Count("enrolment: verified")
		return a.compareReport(host)
	}
	a.Count("enrolment: in doubt")
	return a.comparePins(claim, proof, signer)
}

var refusedByPool = []model.Reason{model.NotInPool, model.UnlistedKey}

// compareFormerMember checks how a reader of old events treats a host that its pool no longer admits. The host is in
// doubt if the pool admitted it when it enrolled, and is refused otherwise.
func (a *accessCase) compareFormerMember(claim hostverify.Claim, whyThen model.Reason) error {
	host, err := claim.Verify(hostverify.Trust{Chain: a.d.Chain}, false)
	if err == nil && host.Doubt() == nil {
		return errors.New("a reader has no doubt about a host that its pool does not admit")
	}
	if !slices.Contains(refusedByPool, whyThen) {
		return nil // its provider's keys may have changed since
	}
	return a.agree("the enrolment, under its own revision", err, whyThen)
}

func (a *accessCase) signerOf(token statement.Proof) statement.Person {
	var body statement.HostToken
	_ = statement.DecodeStrict(token.Payload, &body) // the product has verified it
	return body.Person
}

// comparePins adopts a revision that pins the hosts of a former operator's key, and checks that the enrolment is
// accepted only if it is among the pins.
func (a *accessCase) comparePins(claim hostverify.Claim, proof statement.Proof, signer statement.Key) error {
	isPinned := a.chance(50)
	pin := policy.PinOf(proof)
	if !isPinned {
		pin = policy.PinOf(statement.Proof{})
	}
	d := a.d.Fork(a.Rand)
	doc := d.Draft()
	doc.Pins = map[statement.Key][]policy.Pin{signer: {pin}}
	if doc.Check() != nil || d.Stewards(&doc) == nil {
		return nil
	}
	d.Revise(doc)
	host, err := claim.Verify(hostverify.Trust{Chain: d.Chain}, false)
	if (isPinned && cmp.Or(err, host.Doubt()) != nil) || (!isPinned && err == nil) {
		return fmt.Errorf("pinned: %t, but the enrolment gives %v and the doubt %v", isPinned, err, host.Doubt())
	}
	a.Count(map[bool]string{true: "enrolment: pinned", false: "enrolment: left out of the pins"}[isPinned])
	return nil
}
