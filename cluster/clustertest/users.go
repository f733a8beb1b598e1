package clustertest

import (
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

const (
	fileTimeout    = 25 * time.Second // how long a user retries a message; after that, Run.settle resends it
	recentRequests = 24               // users act only on this many of the newest requests
)

// target is the user, role and hosts of a request. Only requests with the same target affect each other.
type target struct {
	person statement.Person
	role   statement.RoleName
	hosts  string
}

// signedRequest is a request that a user signed, whether or not a broker accepted it.
type signedRequest struct {
	proof  statement.Proof
	body   statement.Request
	target target
}

func (a signedRequest) stem() broker.Stem { return broker.StemOf(a.proof.Hash()) }

// board lists all signed requests for the simulated users to act on, whether or not a broker has received them.
type board struct {
	mu    sync.Mutex // guards all and filed
	all   []signedRequest
	filed []filed // messages that were sent, which users sometimes send again
}

// filed is a signed message with the operation that sent it.
type filed struct {
	proof statement.Proof
	op    Op
}

func (b *board) find(hash statement.Hash) (statement.Request, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range b.all {
		if a.proof.Hash() == hash {
			return a.body, true
		}
	}
	return statement.Request{}, false
}

func (b *board) add(a signedRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all = append(b.all, a)
}

func (b *board) addFiled(f filed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.filed = append(b.filed, f)
}

// pick returns a random recent request.
func (b *board) pick(d *dice) (signedRequest, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.all) == 0 {
		return signedRequest{}, false
	}
	latest := b.all[max(0, len(b.all)-recentRequests):]
	return latest[d.IntN(len(latest))], true
}

func (b *board) again(d *dice) (filed, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.filed) == 0 {
		return filed{}, false
	}
	latest := b.filed[max(0, len(b.filed)-recentRequests):]
	return latest[d.IntN(len(latest))], true
}

// client is one simulated user on one computer.
type client struct {
	run    *Run
	who    string
	person statement.Person
	dice   *dice // the random source for the current step
	number uint64
	spare  ssh.Signer // an extra key, for which the user requests certificates
	pause  time.Duration
}

// work performs random actions until ctx ends.
func (c *client) work(ctx context.Context) {
	for step := c.run.number << 20; ; step++ {
		c.dice = newDice(c.run.Seed, streamUsers+c.number, step)
		if network.Sleep(ctx, c.pause/4+c.dice.upTo(c.pause)) != nil {
			return
		}
		c.act(ctx)
	}
}

// act performs one random action, which the user may well lack permission for.
func (c *client) act(ctx context.Context) {
	draw := c.dice.IntN(100)
	if draw < 30 {
		c.request(ctx)
		return
	}
	if draw >= 92 {
		if again, any := c.run.board.again(c.dice); any {
			op := again.op
			op.Who = c.who + " again"
			c.file(ctx, &op, again.proof)
		}
		return
	}

	about, any := c.run.board.pick(c.dice)
	switch {
	case !any:
	case draw < 58:
		c.decide(ctx, about)
	case draw < 64:
		c.end(ctx, about, statement.Withdraw)
	case draw < 70:
		c.end(ctx, about, statement.Return)
	case draw < 76:
		c.end(ctx, about, statement.Revoke)
	case draw < 80:
		c.certificate(ctx, about)
	default:
		c.read(ctx, about)
	}
}

// head returns a new message header, dated with the simulation's true time.
func (c *client) head(kind statement.Kind) statement.Head {
	head := c.run.deployment().Head(kind, c.person)
	head.Created = c.run.cluster.Now()
	head.NotAfter = head.Created + 3600
	return head
}

// about picks a role and hosts to request. The policy forbids some of the combinations.
func (c *client) about() (statement.RoleName, []statement.HostName) {
	switch c.dice.IntN(8) {
	case 0, 1, 2:
		return "db-admin", []statement.HostName{"db1"}
	case 3:
		return "db-admin", []statement.HostName{"db1", "db2"}
	case 4:
		return "root", []statement.HostName{"db1"}
	case 5:
		return "root", []statement.HostName{"web1"}
	case 6:
		return "web-deploy", []statement.HostName{"web1"}
	default:
		return "web-deploy", []statement.HostName{[]statement.HostName{"web1", "db1", "ghost"}[c.dice.IntN(3)]}
	}
}

func (c *client) request(ctx context.Context) {
	role, hosts := c.about()
	r := statement.Request{Head: c.head(statement.KindRequest), Role: role, Hosts: hosts, Reason: "chaos",
		Duration: statement.Seconds(5 + c.dice.IntN(40)), Keys: []statement.Key{c.key(c.run.deployment().Keys[c.person])}}
	if c.dice.IntN(20) == 0 {
		r.Duration = 10 * 3600 // longer than any role allows
	}
	r.Expires = r.Created + statement.Time(3+c.dice.IntN(25))
	if c.dice.IntN(8) == 0 {
		r.At = r.Created + statement.Time(c.dice.IntN(8))
	}

	proof := c.run.sign(r, c.person)
	a := signedRequest{proof, r, targetOf(r)}
	c.run.board.add(a)
	c.file(ctx, &Op{Who: c.who, Action: ActionRequest, Target: a.target, About: proof.Hash(), Person: c.person, Body: r},
		proof)
}

func targetOf(r statement.Request) target {
	w := target{person: r.Person, role: r.Role}
	for _, h := range r.Hosts {
		w.hosts += string(h) + " "
	}
	return w
}

func (c *client) decide(ctx context.Context, about signedRequest) {
	d := statement.Decision{Head: c.head(statement.KindDecision), Request: about.proof.Hash(),
		Verdict: statement.Approve}
	switch draw := c.dice.IntN(10); {
	case draw < 2:
		d.Verdict = statement.Deny
	case draw == 2:
		d.Duration = max(1, about.body.Duration-3)
	case draw == 3 && len(about.body.Hosts) > 1:
		d.Hosts = about.body.Hosts[c.dice.IntN(2):][:1]
	}
	c.file(ctx, &Op{Who: c.who, Action: ActionDecide, Target: about.target, About: about.proof.Hash(), Person: c.person,
		Body: d}, c.run.sign(d, c.person))
}

func (c *client) end(ctx context.Context, about signedRequest, how statement.How) {
	e := statement.End{Head: c.head(statement.KindEnd), How: how}
	did := ActionWithdraw
	switch how {
	case statement.Withdraw:
		e.Request = string(about.stem().Request())
	case statement.Return:
		e.Grant = string(about.stem().Grant())
		did = ActionReturn
	default:
		e.Grant = string(about.stem().Grant())
		did = ActionRevoke
	}
	c.file(ctx, &Op{Who: c.who, Action: did, Target: about.target, About: about.proof.Hash(), Person: c.person, Body: e},
		c.run.sign(e, c.person))
}

func (c *client) certificate(ctx context.Context, about signedRequest) {
	body := statement.Certificate{Head: c.head(statement.KindCertificate), Grant: string(about.stem().Grant()),
		Key: c.key(c.spare)}
	c.file(ctx, &Op{Who: c.who, Action: ActionCertificate, Target: about.target, About: about.proof.Hash(),
		Person: c.person, Body: body}, c.run.sign(body, c.person))
}

func (c *client) key(s ssh.Signer) statement.Key {
	key, err := statement.KeyOf(s.PublicKey())
	if err != nil {
		panic(err)
	}
	return key
}

// file sends a signed message to one broker after another, until one answers. If none does within fileTimeout, the
// message is saved, and Run.settle resends it after the faults have ended.
func (c *client) file(ctx context.Context, op *Op, proof statement.Proof) {
	op.Proof = proof.Hash()
	op.Call = 0
	op.Return = 0
	op.Answer = result{}
	op.Resent = false

	c.run.history.begin(op)
	c.run.board.addFiled(filed{proof, *op})
	patience, cancel := context.WithTimeout(ctx, fileTimeout)
	defer cancel()
	if !c.submit(patience, op, proof) {
		c.run.addUnanswered(op, proof)
	}
}

// submit sends a signed message to one broker after another, until one answers or ctx ends. It reports whether a broker
// answered.
func (c *client) submit(ctx context.Context, op *Op, proof statement.Proof) bool {
	names := c.run.cluster.Names
	at := c.dice.IntN(len(names))
	for {
		heard, err := c.once(ctx, names[at%len(names)], proof)
		if err == nil {
			c.run.history.end(op, heard)
			return true
		}
		at = at + 1
		op.Resent = true
		if network.Sleep(ctx, 50*time.Millisecond+c.dice.upTo(400*time.Millisecond)) != nil {
			return false
		}
	}
}

// once sends a signed message to one broker. An error means that the outcome is unknown.
func (c *client) once(ctx context.Context, at statement.BrokerName, proof statement.Proof) (result, error) {
	got, err := c.run.cluster.call(ctx, at, c.dice.Float64(), postRequest(proof))
	if err != nil {
		return result{}, err
	}
	if got.status != 200 {
		refused := got.problem()
		if refused.Kind == broker.Unavailable {
			return result{}, refused
		}
		return result{kind: refused.Kind, message: refused.Msg}, nil
	}
	var taken api.Answer
	if err := json.Unmarshal(got.body, &taken); err != nil {
		return result{}, err
	}
	heard := result{index: taken.Index, request: taken.Request}
	if taken.Grant != nil {
		heard.grant = *taken.Grant
	}
	return heard, nil
}

// read fetches a request from a random broker. It does not retry, because the checker ignores unanswered reads.
func (c *client) read(ctx context.Context, about signedRequest) {
	path := "/v1/requests/" + string(about.stem().Request())
	reader := api.Reader{Person: c.person, Deployment: c.run.deployment().Chain.Deployment(),
		Policy: c.run.deployment().Chain.Ref,
		Signer: c.run.deployment().Keys[c.person], Now: c.run.cluster.Now, Random: rand.Reader}
	headers, err := reader.Sign("GET", path)
	if err != nil {
		panic(err)
	}
	request := httptest.NewRequest("GET", path, nil)
	request.Header = headers

	op := &Op{Who: c.who, Action: ActionRead, Target: about.target, About: about.proof.Hash(), Person: c.person}
	c.run.history.begin(op)
	names := c.run.cluster.Names
	got, err := c.run.cluster.call(ctx, names[c.dice.IntN(len(names))], c.dice.Float64(), request)
	heard, err := readAnswer(got, err)
	if err == nil {
		c.run.history.end(op, heard)
	}
}

var errUnread = errors.New("nothing was read")

func readAnswer(got answer, err error) (result, error) {
	if err != nil {
		return result{}, err
	}
	if got.status != 200 {
		refused := got.problem()
		if refused.Kind != broker.Missing {
			return result{}, errUnread // the broker's clock was wrong, or it was busy
		}
		return result{kind: refused.Kind, message: refused.Msg}, nil
	}

	var view api.RequestView
	if err := json.Unmarshal(got.body, &view); err != nil {
		return result{}, err
	}
	heard := result{state: view.State, request: view.ID}
	if view.Grant != nil {
		heard.grant = *view.Grant
	}
	if view.Dossier.Ended != nil {
		heard.ended = view.Dossier.Ended.How
	}
	for _, d := range view.Decisions {
		heard.decisions = append(heard.decisions, d.Person)
	}
	return heard, nil
}

// users returns the simulated users: requesters, approvers, an operator, and one who has no permissions.
func (r *Run) users() []*client {
	var all []*client
	for i, person := range []statement.Person{"alice", "alice", "erin", "bob", "bob", "carol", "gwen", "dave",
		"mallory"} {
		who := string(person)
		if slices.ContainsFunc(all, func(c *client) bool { return c.who == who }) {
			who += "'"
		}
		all = append(all, &client{run: r, who: who, person: person, number: uint64(i),
			spare: brokertest.Key(r.deployment().T), pause: r.options.Pause})
	}
	return all
}
