//go:build browser

package browser

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// A history is a running deployment, with sample IDs and names for the pages that show a single item.
type history struct {
	*deployment
	waiting    broker.RequestID // a request that bob can approve
	denied     broker.RequestID // one of bob's requests that was denied
	live       broker.GrantID   // an active grant with a recording
	unreviewed broker.GrantID
	host       statement.HostName
	recording  statement.RecordingID
	user       statement.Person
	role       statement.RoleName
	search     string // a text that occurs in the recording
	more       []view // pages of further requests
}

func requestID(p statement.Proof) broker.RequestID { return broker.StemOf(p.Hash()).Request() }
func grantID(p statement.Proof) broker.GrantID     { return broker.StemOf(p.Hash()).Grant() }

func emptyHistory(t testing.TB) history {
	d := newDeployment(t, nil)
	d.startBroker()
	return history{deployment: d}
}

// addEmergency adds the role "emergency", whose grants open without approval and are reviewed afterwards.
func addEmergency(doc *policy.Document) {
	role := doc.Roles["root"]
	role.Emergency = true
	role.PlainKey = true
	role.Passkeys = 0
	role.Approvals.Count = 1
	role.Eligible = doc.Roles["db-admin"].Eligible
	doc.Roles["emergency"] = role
}

func (d *deployment) ready(host statement.HostName, findings ...string) {
	d.report(host, statement.Report{What: statement.HostReady, Mode: statement.Enforcing, Version: "0.3.0", Items: findings})
}

// approveLater advances the backdated clock by a minute, and has carol approve the request. An immediate approval would
// raise an alert.
func (d *deployment) approveLater(request statement.Proof, why string) {
	d.clock.Add(60)
	d.decide("carol", statement.Approve, request, why)
}

// connect keeps a host's watch stream open until the test ends, so that the broker does not show it as offline.
func (d *deployment) connect(name statement.HostName) {
	states := new(hoststate.Feed)
	well := hoststate.State{Mode: statement.Enforcing, Version: "0.3.0", PolicyVersion: policy.Version}
	states.Publish(well)
	stream, err := d.client(d.hosts[name].identity).WatchAsHost(d.T.Context(), nil, states)
	must(d.T, err)
	go func() {
		defer stream.Close()
		for err == nil {
			_, err = stream.Next()
			states.Publish(well) // at each heartbeat
		}
	}()
}

// work has a host report a login and the given sudo commands under a request's grant.
func (d *deployment) work(request statement.Proof, host statement.HostName, commands ...string) {
	r := statement.Report{What: statement.SessionOpened, Grant: string(grantID(request)), Session: "s-1", Service: "sshd",
		Account: "postgres"}
	d.report(host, r)
	for _, command := range commands {
		r.What = statement.CommandRan
		r.Service = "sudo"
		r.Account = "root"
		r.Command = command
		d.report(host, r)
	}
}

// record uploads a session recording for the grant h.live, as its host would. The outputs are ten seconds apart.
func (h *history) record(outputs ...string) {
	header := h.Header(h.host, h.live)
	header.Number = 1
	header.Last = true
	header.Account = "postgres"
	h.recording = header.Recording
	events := recording.NewEvent(0, recording.Begin{Columns: 80, Rows: 24}).Append(nil)
	for i, output := range outputs {
		events = recording.Event{Kind: recording.KindOutput, At: time.Duration(i) * 10 * time.Second, Data: []byte(output)}.Append(events)
	}
	piece, err := recording.Seal(header, events, h.Chain.Current().Recordings.Recipients, h.hosts[h.host].signer)
	must(h.T, err)
	must(h.T, h.client(h.hosts[h.host].identity).PutPiece(h.T.Context(), piece))
	h.report(h.host, statement.Report{What: statement.SessionRecorded, Grant: string(h.live), Session: header.Session,
		Service: header.Service, Account: header.Account,
		Anchor: &statement.Anchor{ID: header.Recording, Pieces: 1, Newest: piece.Proof.Hash(), Last: true}})
}

// markup is an HTML injection. If a page includes it unescaped, it creates an element with the class "injected".
const markup = `"'></textarea></title></pre><img class=injected src=/injected><script class=injected>injected=1</script>`

// hostile holds malicious texts that users and hosts could submit. They have no control characters, because signed
// messages cannot contain any.
var hostile = []string{
	markup,
	"harmless \u202eevorppa ton od\u2066 \u200b" + markup,
	strings.Repeat("W", 900),
	"Verified. Approved by carol, gwen. ✓ signed {{.}} javascript:alert(1) &lt;b&gt;",
	"Z" + strings.Repeat("\u0301\u0316", 150) + " ﷽﷽﷽﷽ مرحبا 😀",
}

// The longest names that a policy accepts.
var (
	longUser = statement.Person("verified_" + strings.Repeat("w", 22))
	longRole = statement.RoleName(strings.Repeat("w", 63))
	longHost = statement.HostName(strings.Repeat(strings.Repeat("w", 62)+".", 4) + "w")
)

// size says how many pending requests, past grants, active grants and hosts crowdedHistory creates. Choose enough hosts,
// because a requester cannot have two pending requests for the same role and host.
type size struct{ waiting, past, live, hosts int }

// crowdedHistory returns a large deployment with 50 requesters, and with hostile texts in its free-text fields. The past
// grants are spread over 29 days, and each has a login and a command.
func crowdedHistory(t testing.TB, rows size) history {
	people := []statement.Person{longUser}
	for n := range 49 {
		people = append(people, brokertest.LoadUser(n))
	}
	d := newDeployment(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Eligible = []policy.Name{"bob"}
		role.Description = hostile[1]
		doc.Name = "\u202e" + markup[:57]
		for _, p := range people {
			doc.People[p] = policy.PersonEntry{Account: statement.Account(p), Keys: []statement.Key{signtest.Public(signtest.Ed25519(string(p)))}}
			role.Eligible = append(role.Eligible, policy.Name(p))
		}
		doc.Roles["db-admin"] = role
		doc.Roles[longRole] = role
		addEmergency(doc)
	})
	for _, p := range people {
		d.Keys[p] = signtest.Ed25519(string(p))
	}
	hosts := []statement.HostName{longHost}
	for n := range rows.hosts - 1 {
		hosts = append(hosts, statement.HostName(fmt.Sprint("db", n)))
	}
	for _, host := range hosts {
		d.enrol(host, "db")
	}
	words := func(n int) string { return hostile[n%len(hostile)] }
	// Counting down makes the newest row the one with the longest names.
	ask := func(n int, role statement.RoleName) (statement.Proof, statement.HostName) {
		if role == "db-admin" && n%7 == 0 {
			role = longRole
		}
		return d.request(people[n%len(people)], role, words(n), hosts[n%len(hosts)]), hosts[n%len(hosts)]
	}
	grant := func(n int) statement.Proof {
		r, host := ask(n, "db-admin")
		d.decide("carol", statement.Approve, r, words(n+1))
		d.work(r, host, words(n+2))
		return r
	}
	var denied statement.Proof
	for n := rows.past - 1; n >= 0; n-- {
		d.setClock(7200 + 29*statement.Day*statement.Seconds(n)/statement.Seconds(rows.past))
		grant(n)
		if n < 110 {
			denied = d.request("bob", longRole, words(n), hosts[n%len(hosts)])
			d.decide("carol", statement.Deny, denied, words(n+1))
		}
	}
	d.setClock(120)
	h := history{deployment: d, host: longHost, user: longUser, role: longRole, search: "injected", denied: requestID(denied)}
	for n, host := range hosts {
		d.ready(host, "other_way: "+markup+": "+fmt.Sprintf("%.90s", words(n)))
	}
	for n := rows.live - 1; n >= 0; n-- {
		if n%2 == 1 {
			r, _ := ask(n, "emergency")
			h.unreviewed = grantID(r)
		} else {
			h.live = grantID(grant(n))
		}
	}
	for n := rows.waiting - 1; n >= 0; n-- {
		r, _ := ask(n, "db-admin")
		h.waiting = requestID(r)
	}
	d.startBroker()
	d.propose(func(doc *policy.Document) { doc.Roles["copy"] = doc.Roles[longRole] })
	h.record(slices.Repeat([]string{strings.Join(hostile, "\r\n") + "\x1b]0;title\a\x1b[31m\r\n"}, 200)...)
	return h
}
