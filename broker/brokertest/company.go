package brokertest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Company generates the audit events of 1 000 well-behaved users. Their habits are assumptions, not measurements:
//
//   - There are ten teams in three time zones, each with a role and five approvers.
//   - A fifth of the users make no routine requests. The others make 0.1 to 3 in each nine-hour working day.
//   - Each user has an office and a home network. They travel one day in 200, and change home networks as often.
//   - Each team has a weekly on-call rota, and is paged at a random hour about every fourth day.
//   - The median approval takes 3 minutes, and half come from the requester's favourite approver.
//   - 2 % of requests are denied, and 3 % of TOTP codes are mistyped.
type Company struct {
	*Log
	Deployment *Deployment
	random     *rand.Rand
	rate       [employees]float64
	home       [employees]int
}

const (
	employees = 1000
	teamSize  = 100
)

var teams = []statement.RoleName{"payments-db", "web-frontend", "kafka", "network", "data-platform", "identity",
	"storage", "ci-runners", "search", "mainframe-gateway"}

func employee(n int) statement.Person { return statement.Person(fmt.Sprintf("p%03d", n)) }

// NewCompany generates the given number of days of activity. start must be a midnight.
func NewCompany(t testing.TB, seed uint64, start statement.Time, days int) *Company {
	d := New(t, addTeams)
	c := &Company{Log: d.NewLog(start), Deployment: d, random: rand.New(rand.NewPCG(seed, 0))}
	for n := range employees {
		c.home[n] = c.random.IntN(1 << 16)
		if !c.oneIn(5) {
			c.rate[n] = 0.1 * math.Pow(30, c.random.Float64())
		}
	}

	for day := range days {
		c.addDay(start.Add(statement.Seconds(day)*statement.Day), day)
	}

	slices.SortStableFunc(c.Events, func(a, b event.Event) int { return cmp.Compare(a.Head().At, b.Head().At) })
	for i, e := range c.Events {
		c.Now = e.Head().At
		event.Stamp(e, uint64(i), c.Now)
	}
	return c
}

func addTeams(doc *policy.Document) {
	template := doc.Roles["db-admin"]
	template.Eligible = nil
	template.Approvals.From = nil
	clear(doc.Roles)

	for n := range employees {
		name := employee(n)
		doc.People[name] = policy.PersonEntry{Account: statement.Account(name),
			Keys: []statement.Key{signtest.Public(signtest.Ed25519(string(name)))}}
		role, known := doc.Roles[teams[n/teamSize]]
		if !known {
			role = template
		}
		role.Eligible = append(role.Eligible, policy.Name(name))
		if n%teamSize < 5 {
			role.Approvals.From = append(role.Approvals.From, policy.Name(name))
		}
		doc.Roles[teams[n/teamSize]] = role
	}

	template = doc.Roles[teams[0]]
	template.Emergency = true
	template.PlainKey = true
	doc.Roles["emergency-root"] = template
}

func (c *Company) oneIn(n int) bool { return c.random.IntN(n) == 0 }

func (c *Company) addDay(midnight statement.Time, day int) {
	weekday := midnight.Std().Weekday()
	for n := range employees {
		if c.oneIn(200) {
			c.home[n] = c.random.IntN(1 << 16)
		}
		network := []int{n / teamSize, c.home[n]}[c.random.IntN(2)]
		if c.oneIn(200) {
			network = c.random.IntN(1 << 16)
		}

		if n%teamSize == 10+day/7%8 && c.oneIn(4) {
			c.activate(n, midnight+statement.Time(c.random.IntN(24*3600)), c.home[n])
		}
		if weekday == time.Saturday || weekday == time.Sunday {
			continue
		}
		begin := midnight + statement.Time([]int{6, 12, 2}[n/teamSize%3]+n%3)*3600
		for part := c.random.ExpFloat64(); part < c.rate[n]; part += c.random.ExpFloat64() {
			c.activate(n, begin+statement.Time(part/c.rate[n]*9*3600), network)
		}
	}

	c.addHostsDay(midnight, day)
}

func (c *Company) activate(n int, at statement.Time, network int) {
	for c.Now = at; c.oneIn(33); {
		c.AddTOTPAttempt(employee(n), false)
	}

	team := n / teamSize
	host := statement.HostName(fmt.Sprint("h", team))
	approver := (n + 1 + c.random.IntN(4)*min(1, c.random.IntN(3))) % 5
	g := c.AddRequest(employee(n), teams[team], host, fmt.Sprintf("10.%d.%d.7", network>>8, network&255), "planned work")
	c.Events[len(c.Events)-1].(*event.RequestFiled).Checks.Code = &broker.CodeCheck{Right: true}

	c.Now += statement.Time(180 * math.Exp(1.2*c.random.NormFloat64()))
	if c.oneIn(50) {
		c.Add(&event.RequestDenied{Request: g.Stem.Request(), Person: employee(team*teamSize + approver)})
		return
	}
	c.Open(g, employee(team*teamSize+approver))

	programs := []string{"systemctl restart app", "journalctl -e", "psql", "bash", "apt-get upgrade", "tcpdump -n"}
	for range c.random.IntN(5) {
		c.Now += 60
		c.Report(host, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: "root",
			Command: "/usr/bin/" + programs[min(c.random.IntN(6), c.random.IntN(6))]})
	}
	if c.oneIn(3000) {
		c.Report(host, statement.Report{What: statement.ResidueFound, Grant: string(g.ID),
			Items: []string{"cron: /etc/cron.d/cleanup: new"}})
	}

	c.Now += 3600
	c.Add(&event.GrantLapsed{Grant: g.ID})
}

// addHostsDay adds one day's background events. Each host reports its standing privileges, a list that shrinks over
// time. There is also an emergency grant once a week, and a drill once a month. Tests do not count alerts about these
// events as false positives.
func (c *Company) addHostsDay(midnight statement.Time, day int) {
	c.Now = midnight + 3*3600
	for team := range teams {
		host := statement.HostName(fmt.Sprint("h", team))
		items := []string{}
		for i := range max(0, 30-(day+team)/4) {
			items = append(items, fmt.Sprintf("key: backup: number %d", i))
		}
		c.Report(host, statement.Report{What: statement.HostPrivileges, Items: items})
		if day%30 == 10 {
			c.Report(host, statement.Report{What: statement.HostDrilled})
		}
	}

	if day%7 == 3 {
		g := c.AddRequest(employee(10), "emergency-root", "h0", "", "the primary database is down")
		c.Open(g)
		c.Now += 3600
		c.Add(&event.GrantLapsed{Grant: g.ID},
			&event.GrantReviewed{Grant: g.ID, Person: "frank", Proof: Unsigned(statement.Review{})})
	}
}
