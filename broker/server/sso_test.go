package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
)

// directoryBroker is a test broker that fetches the keys of the identity provider corp. corp:dba and the workload
// identity deploy may request db-admin, corp:leads approves it, and corp:audit are auditors.
type directoryBroker struct {
	*limitedBroker
	corp *issuertest.Provider
}

func newDirectoryBroker(t *testing.T) *directoryBroker {
	d := &directoryBroker{&limitedBroker{}, issuertest.New(t)}
	d.testBroker = newTestBroker(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		corp := d.corp.Issuer()
		corp.Account = ""
		corp.Lasts = 3600
		doc.Issuers["corp"] = corp
		doc.AuditorGroups = []policy.Name{"corp:audit"}
		doc.Machines = map[statement.Person]policy.Machine{"deploy": {Issuer: "corp", Lasts: 3600,
			Claims: map[string]string{"repository_id": "42"}}}
		role := doc.Roles["db-admin"]
		coded := doc.Roles["web-deploy"]
		role.Eligible = append(role.Eligible, "corp:dba", "deploy")
		role.Trusts = []statement.IssuerName{"corp"}
		role.Approvals.From = append(role.Approvals.From, "corp:leads")
		role.Sudo = nil
		requireCode(&coded)
		doc.Roles["db-admin"] = role
		doc.Roles["web-deploy"] = coded
	}, func(s *Server, _ *Listener) {
		s.now = func() statement.Time { return brokertest.Now() + statement.Time(d.clockAhead.Load()) }
	})
	ctx, stop := context.WithCancel(t.Context())
	var fetcher sync.WaitGroup
	fetcher.Go(func() { d.server.FetchProviderKeys(ctx) })
	t.Cleanup(func() { stop(); fetcher.Wait() })
	d.awaitFetches(1)
	return d
}

// awaitFetches waits until n key fetches have reached the provider, and none is in progress.
func (d *directoryBroker) awaitFetches(n int) {
	done := func() bool {
		d.server.providers.mu.Lock()
		defer d.server.providers.mu.Unlock()
		return d.corp.Fetches() >= n && !d.server.providers.source(d.corp.Issuer().KeySource()).running
	}
	if !wait.Poll(time.Minute, done) {
		d.t.Fatalf("%d fetches, want %d", d.corp.Fetches(), n)
	}
}

// ssoUser is a user or CI job that has logged in with a token, and a client that reads with their session.
type ssoUser struct {
	*api.Client
	broker *directoryBroker
	head   statement.Head
	key    ssh.Signer
}

func (d *directoryBroker) logIn(person statement.Person, subject string, groups ...string) ssoUser {
	name, _, _ := strings.Cut(string(person), "@")
	return d.logInWith(person, "nonce", issuertest.Claims{"aud": issuertest.Client, "sub": subject, "groups": groups,
		"preferred_username": name, "auth_time": int64(brokertest.Now())})
}

func (d *directoryBroker) startJob() ssoUser {
	return d.logInWith("deploy", "aud", issuertest.Claims{"sub": "repo:42", "repository_id": "42"})
}

func (d *directoryBroker) logInWith(person statement.Person, commitmentIn string, claims issuertest.Claims) ssoUser {
	d.t.Helper()
	u := ssoUser{broker: d, head: d.deployment.Head("", person), key: brokertest.Key(d.t)}
	salt := brokertest.Nonce()
	claims[commitmentIn] = statement.Commitment(u.head.Deployment, signtest.Public(u.key), salt)
	claims["iss"] = d.corp.URL
	if claims["iat"] == nil {
		claims["iat"] = int64(brokertest.Now())
	}
	u.head.SignIn = statement.SignIn{Issuer: "corp", Token: d.corp.Sign(d.t, claims), Salt: salt}
	reader := d.reader(person)
	head := u.headOf(statement.KindSession)
	reader.Signer = brokertest.Key(d.t)
	reader.Now = d.server.now
	head.NotAfter = head.Created.Add(statement.MaxSession)
	session := u.sign(statement.Session{Head: head, Key: signtest.Public(reader.Signer), Until: head.NotAfter})
	reader.Session = &session
	u.Client = d.clientWith(reader)
	return u
}

func (u ssoUser) headOf(kind statement.Kind) statement.Head {
	head := u.head
	head.Kind = kind
	head.Nonce = brokertest.Nonce()
	return head
}

func (u ssoUser) sign(b statement.Body) statement.Proof {
	u.broker.t.Helper()
	p, err := statement.Sign(b, u.key)
	u.broker.must(err)
	return p
}

func (u ssoUser) requests(changes ...func(*statement.Request)) statement.Proof {
	r := statement.Request{Head: u.headOf(statement.KindRequest), Role: "db-admin", Hosts: []statement.HostName{"db1"},
		Duration: 600, Reason: brokertest.Nonce(), Expires: u.head.Created.Add(600),
		Keys: []statement.Key{signtest.Public(u.key)}}
	for _, change := range changes {
		change(&r)
	}
	return u.sign(r)
}

// granted files a request, and has bob approve it.
func (u ssoUser) granted() broker.GrantID {
	p := u.requests()
	u.broker.mustSubmit(p)
	return *u.broker.mustSubmit(u.broker.deployment.Approve("bob", p, nil)).Grant
}

// events opens the user's stream, and returns the kinds of the events before its first heartbeat.
func (u ssoUser) events() (kinds []broker.EventKind) {
	stream, err := u.Watch(u.broker.t.Context(), nil)
	u.broker.must(err)
	defer stream.Close()
	for {
		frame, err := stream.Next()
		u.broker.must(err)
		if frame.Beat != 0 {
			return kinds
		}
		e, err := event.Decode(frame.Event)
		u.broker.must(err)
		kinds = append(kinds, e.Head().Kind)
	}
}

func (d *directoryBroker) blockSubject(of statement.Person, subject string) {
	d.mustSubmit(d.deployment.Sign(statement.SubjectBlock{Head: d.deployment.Head(statement.KindSubjectBlock, "dave"),
		Of: of, Issuer: "corp", Subject: subject, Why: "left"}, "dave"))
}

func TestSSOUsersCanReadWhatTheirGroupsAllow(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	ctx := t.Context()
	many := []string{"dba"}
	for n := range 300 {
		many = append(many, fmt.Sprintf("%036d", n))
	}
	zoe := d.logIn("zoe@corp", "id-zoe", many...)
	lena := d.logIn("lena@corp", "id-lena", "leads")
	yann := d.logIn("yann@corp", "id-yann")
	if size := len(zoe.head.SignIn.Token); size < statement.MaxToken*9/10 {
		t.Errorf("the large token has only %d bytes", size)
	}
	who, err := zoe.Whoami(ctx)
	d.must(err)
	if who.Person != "zoe@corp" || who.SignIn.Subject != "id-zoe" || fmt.Sprint(who.Eligible) != "[db-admin]" {
		t.Errorf("zoe is %+v", who)
	}
	p := zoe.requests()
	d.mustSubmit(p)
	if inbox, err := lena.Inbox(ctx); err != nil || len(inbox) != 1 {
		t.Fatalf("lena's inbox: %v, %v", inbox, err)
	}
	id := d.mustSubmit(lena.sign(statement.Decision{Head: lena.headOf(statement.KindDecision), Request: p.Hash(),
		Verdict: statement.Approve})).Grant
	for who, want := range map[*api.Client]int{zoe.Client: 1, lena.Client: 0} {
		if grant, err := who.Grant(ctx, string(*id)); err != nil || len(grant.Certificates) != want {
			t.Errorf("%d certificates, want %d: %v", len(grant.Certificates), want, err)
		}
	}
	for who, want := range map[*api.Client]int{zoe.Client: 2, yann.Client: 0} {
		if hosts, err := who.Hosts(ctx); err != nil || len(hosts.Hosts) != want {
			t.Errorf("%d hosts, want %d: %v", len(hosts.Hosts), want, err)
		}
	}
	d.must(d.publisher.Once())
	ada := d.logIn("ada@corp", "id-ada", "audit")
	d.checkpoint(ada.Client)
	if len(ada.events()) != int(d.events()) {
		t.Error("an auditor by group does not get every event")
	}
	if _, err := auditquery.Alerts(ctx, zoe.Client, true); broker.KindOf(err) != broker.Denied {
		t.Errorf("zoe reads alerts: %v", err)
	}
}

func TestThreat_SSOUserWithListedUsersNameCannotReadTheirData(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	ctx := t.Context()
	zoe := d.logIn("zoe@corp", "id-zoe", "dba")
	job := d.startJob()
	for name, c := range map[string]struct {
		grant    broker.GrantID
		namesake ssoUser
	}{
		"a successor":                   {zoe.granted(), d.logIn("zoe@corp", "id-another", "dba")},
		"another job":                   {job.granted(), d.startJob()},
		"a listed holder's other key":   {d.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob"), d.logIn("alice", "id-alice", "dba")},
		"a listed auditor's other key":  {zoe.granted(), d.logIn("frank", "id-frank", "dba")},
		"a listed approver's other key": {zoe.granted(), d.logIn("bob", "id-bob", "dba")},
		"a listed operator's other key": {zoe.granted(), d.logIn("dave", "id-dave", "dba")},
	} {
		_, err := c.namesake.Grant(ctx, string(c.grant))
		all, _ := c.namesake.AllRequests(ctx)
		if events := c.namesake.events(); broker.KindOf(err) != broker.Missing || len(all)+len(events) > 0 {
			t.Errorf("%s: %v, %d requests, events %v", name, err, len(all), events)
		}
	}
	if kinds := job.events(); len(kinds) != 5 {
		t.Errorf("the job's own events: %v", kinds)
	}
	seen, err := d.clientOf("dave").SubjectsOf(ctx, "zoe@corp")
	d.must(err)
	if len(seen) != 1 || seen[0].Subject != "id-zoe" {
		t.Errorf("seen: %v", seen)
	}
}

func TestStreamEndsWhenSSOSessionBecomesInvalid(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	for n, end := range []struct {
		message string
		cause   func(subject string)
	}{
		{"were blocked by dave", func(subject string) { d.blockSubject("zoe@corp", subject) }},
		{"not signed by any known key", func(string) {
			d.corp.Rotate(t)
			d.corp.Withdraw()
			d.mustSubmit(d.logIn("max@corp", "id-max", "dba").requests())
		}},
		{"expired at", func(string) { d.clockAhead.Store(3600) }},
	} {
		subject := fmt.Sprint("id-", n)
		zoe := d.logIn("zoe@corp", subject, "dba")
		stream, err := zoe.Watch(t.Context(), nil)
		d.must(err)
		for end.cause(subject); err == nil; {
			_, err = stream.Next()
		}
		stream.Close()
		if _, err := zoe.Whoami(t.Context()); err == nil || !strings.Contains(err.Error(), end.message) {
			t.Errorf("got %v, want %q", err, end.message)
		}
	}
}

func TestHostReceivesGrantEndWhenSSOUserIsBlocked(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	id := d.logIn("zoe@corp", "id-zoe", "dba").granted()
	_, reached := d.untilHeartbeat("db1", statement.Hash{}, nil)
	d.blockSubject("zoe@corp", "id-zoe")
	frames, _ := d.untilHeartbeat("db1", statement.Hash{}, &reached)
	if len(frames) != 1 || frames[0].Ended == nil || broker.StemOf(frames[0].Ended.Request) != id.Stem() {
		t.Errorf("frames: %+v", frames)
	}
}

func TestThreat_SSOLoginCannotTriggerListedUsersTOTPLockout(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	seed := d.enrolCodes("alice")
	forged := d.logIn("alice", "id-alice", "dba")
	for range 6 {
		d.mustRefuse(forged.requests(func(r *statement.Request) {
			r.Role = "web-deploy"
			r.Code = d.wrongCode(seed)
		}), broker.Missing)
	}
	d.mustSubmit(d.requestWithCode("alice", d.code(seed)))
}

func TestSSOUsersAreRateLimitedBySubject(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	id := d.logIn("zoe@corp", "id-zoe", "dba").granted()
	d.mustRefuse(d.logIn("yann@corp", "id-yann").requests(), broker.Missing)
	later := brokertest.Now().Add(600)
	for _, who := range []ratelimit.Sender{"corp:id-zoe", "the group of all users from corp who have no access in the policy"} {
		d.must(d.server.signedIn.Take(who, later, senderBurst))
	}
	zoe := d.logIn("zoe.new@corp", "id-zoe", "dba")
	d.mustRefuseWith(zoe.requests(), "exceeded the rate limit")
	d.mustRefuseWith(d.logIn("yves@corp", "id-yves").requests(), "exceeded the rate limit")
	d.mustSubmit(zoe.sign(statement.End{Head: zoe.headOf(statement.KindEnd), Grant: string(id), How: statement.Return}))
	d.mustSubmit(d.logIn("max@corp", "id-max", "dba").requests())
}

func TestThreat_SSOUsersWithoutRightsCannotFloodAuditLog(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	d.blockSubject("zoe@corp", "id-zoe")
	for _, c := range []struct {
		who     ssoUser
		refusal string
	}{{d.logIn("yann@corp", "id-yann"), "not eligible"}, {d.logIn("zoe@corp", "id-zoe", "dba"), "were blocked by dave"}} {
		before := d.events()
		start := d.server.now()
		for range refusalBurst + 20 {
			d.mustRefuseWith(c.who.requests(), c.refusal)
		}
		refilled := int(d.server.now().Sub(start)/60) + 1
		if n := int(d.events() - before); n < refusalBurst || n > refusalBurst+refilled {
			t.Errorf("%d refusals of %s are recorded", n, c.who.head.Person)
		}
	}
	d.logIn("max@corp", "id-max", "dba").granted()
}

func TestSSOUsersCannotExhaustStreamsNeededByHosts(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	for n := range watchersSignedIn {
		_, err := d.server.streams.add(fmt.Sprint(n), true)
		d.must(err)
	}
	if _, err := d.logIn("zoe@corp", "id-zoe").Watch(t.Context(), nil); broker.KindOf(err) != broker.Unavailable ||
		errors.Is(err, api.ErrProvider) {
		t.Errorf("one more stream: %v", err)
	}
	d.wantUsed("streams", 1)
	d.untilHeartbeat("db1", statement.Hash{}, nil)
}
