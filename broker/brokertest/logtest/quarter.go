package logtest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// RunsPerGrant is the average number of sudo runs under a grant of a Quarter.
const RunsPerGrant = 50

const hour = 3600

// Quarter generates the signed audit log of the last calendar quarter, with 1 000 users. Hosts report their readiness
// and standing privileges daily.
//
// Each grant is for one host, and is used for one login. 80 % of the grants have five sudo runs, which are reported one
// by one. The other 20 % have a playbook of 230 sudo runs, which are reported in ten batches.
type Quarter struct {
	*brokertest.Deployment
	*Live
	Name       string // such as 2026-Q4
	Start, End statement.Time
	Hosts      []statement.HostName
	Dir        string // Write puts the log here, as a broker publishes it

	steps    []step // sorted by time
	hostKeys map[statement.HostName]ssh.Signer
	written  statement.LogHead
}

type step struct {
	at statement.Time
	do func()
}

// NewQuarter schedules a quarter's activity. If edit is not nil, it changes the first policy. Add more activity with
// At, and then call Write.
func NewQuarter(t testing.TB, hosts, grants int, edit func(*policy.Document)) *Quarter {
	return NewQuarterUnder(t, event.Rules, hosts, grants, edit)
}

// NewQuarterUnder is NewQuarter under a given rules version, such as an older release's.
func NewQuarterUnder(t testing.TB, rules, hosts, grants int, edit func(*policy.Document)) *Quarter {
	// Count from yesterday, because the reports that prove a quarter complete arrive only on the day after it ends.
	today := time.Now().UTC().AddDate(0, 0, -1)
	end := time.Date(today.Year(), today.Month()-(today.Month()-1)%3, 1, 0, 0, 0, 0, time.UTC)
	start := end.AddDate(0, -3, 0)
	q := NewPeriod(t, rules, statement.TimeOf(start), statement.TimeOf(end), hosts, grants, edit)
	q.Name = fmt.Sprintf("%d-Q%d", start.Year(), start.Month()/3+1)
	return q
}

// NewPeriod is NewQuarter for any period and rules version. The log begins one day before the period.
func NewPeriod(t testing.TB, rules int, start, end statement.Time, hosts, grants int, edit func(*policy.Document)) *Quarter {
	q := &Quarter{Start: start, End: end, Dir: t.TempDir(), hostKeys: map[statement.HostName]ssh.Signer{}}

	q.Deployment = brokertest.New(t, func(doc *policy.Document) {
		brokertest.WithLoadUsers(doc)
		if edit != nil {
			edit(doc)
		}
	})
	q.AddLoadKeys()
	q.Time = q.Start.Add(-statement.Day)
	q.Live = NewLiveUnder(t, q.Deployment, rules)

	for n := range hosts {
		q.Hosts = append(q.Hosts, q.enrol(n))
	}

	for day := q.Time; day <= q.End; day = day.Add(statement.Day) {
		q.At(day+3*hour, q.reportDaily)
	}
	for n := range grants {
		offset := (q.End - q.Start - 2*hour) * statement.Time(n) / statement.Time(grants)
		q.At(q.Start+offset, func() { q.grant(n) })
	}
	return q
}

// At schedules a function for Write to run. While it runs, the deployment's clock is set to at.
func (q *Quarter) At(at statement.Time, do func()) {
	i, _ := slices.BinarySearchFunc(q.steps, at+1, func(s step, at statement.Time) int { return cmp.Compare(s.at, at) })
	q.steps = slices.Insert(q.steps, i, step{at, do})
}

// Write runs the scheduled steps, and writes the log and its checkpoint to Dir.
func (q *Quarter) Write() {
	for len(q.steps) > 0 {
		next := q.steps[0]
		q.steps = q.steps[1:]
		q.Time = next.at
		next.do()
		for len(q.Leaves) >= logtree.Width {
			q.flush(logtree.Width)
		}
	}

	q.flush(len(q.Leaves))
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: q.Chain.Deployment(), LogHead: q.written, State: q.State.Digest()}, q.LogKey)
	q.must(err)
	q.must(os.WriteFile(filepath.Join(q.Dir, logtree.PathCheckpoint), text, 0o600))
}

// Written returns the head of the events that are in Dir so far.
func (q *Quarter) Written() statement.LogHead { return q.written }

// flush moves the oldest events from memory to Dir.
func (q *Quarter) flush(events int) {
	head, files, err := tiles.Grow(q.written, tiles.FromFS(os.DirFS(q.Dir)), q.Leaves[:events])
	q.must(err)
	for _, file := range files {
		path := filepath.Join(q.Dir, file.Path)
		q.must(os.MkdirAll(filepath.Dir(path), 0o700))
		q.must(os.WriteFile(path, file.Data, 0o600))
	}
	q.written = head
	q.Leaves = slices.Delete(q.Leaves, 0, events)
}

func (q *Quarter) must(err error) {
	q.T.Helper()
	if err != nil {
		q.T.Fatal(err)
	}
}

func (q *Quarter) enrol(n int) statement.HostName {
	tier := []string{"db", "web"}[n%2]
	name := statement.HostName(fmt.Sprint(tier, n/2+1))
	q.hostKeys[name] = brokertest.Key(q.T)
	q.File(q.Enrolment(name, tier, q.hostKeys[name]))
	return name
}

// Report signs and files a host's next report. Set r.Sequence to simulate that many lost reports before it.
func (q *Quarter) Report(name statement.HostName, r statement.Report) statement.Proof {
	host, _ := q.State.Host(name)
	r.Head = q.Head(statement.KindReport, "")
	r.Host = name
	r.Sequence += host.Sequence + 1
	r.At = q.Time
	r.Service = cmp.Or(r.Service, "pim-hostd")
	proof, err := statement.Sign(r, q.hostKeys[name])
	q.must(err)
	q.File(proof)
	return proof
}

func (q *Quarter) reportDaily() {
	for _, host := range q.Hosts {
		q.Report(host, statement.Report{What: statement.HostReady, Mode: statement.Enforcing, Version: "0.5.0"})
		q.Report(host, statement.Report{What: statement.HostPrivileges, Items: []string{"key: backup: nightly backup"}})
	}
}

// grant logs the request, approval and login of the quarter's nth grant, which lasts an hour. It schedules the grant's
// sudo runs and its end.
func (q *Quarter) grant(n int) {
	user := n % brokertest.LoadUsers
	requester := brokertest.LoadUser(user)
	host := q.Hosts[(n+n/len(q.Hosts))%len(q.Hosts)] // shift each round, so that playbooks run on different hosts
	request := q.SignRequest(requester, brokertest.LoadRole(user), host, hour, brokertest.Key(q.T), nil)
	q.File(request)
	q.File(q.Approve(brokertest.LoadUser(user^1), request, nil))
	id := string(broker.StemOf(request.Hash()).Grant())

	login := statement.Report{What: statement.SessionOpened, Grant: id, Session: fmt.Sprint("s-", 1000*(n+1)),
		Service: "sshd", Account: "postgres"}
	q.Report(host, login)

	batches := 5
	runs := 1
	if n%5 == 4 {
		batches = 10
		runs = 23
	}
	for i := range batches {
		q.At(q.Time+statement.Time(60*(i+1)), func() {
			q.Report(host, brokertest.Batch(brokertest.SudoRuns(id, "postgres", 1000*n+1+i*runs, runs, q.Time)...))
		})
	}

	q.At(q.Time+hour, func() {
		q.Decide(fsm.TickAt(q.Time, nil))
		login.What = statement.SessionClosed
		q.Report(host, login)
		q.Report(host, statement.Report{What: statement.GrantEnded, Grant: id})
	})
}
