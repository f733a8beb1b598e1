package topictest

import (
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Edit changes one part of a policy (one policy.Topic), such as a role or the pools.
type Edit func(*policy.Document)

// Role changes the role db-admin.
func Role(change func(*policy.Role)) Edit {
	return func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		change(&role)
		doc.Roles["db-admin"] = role
	}
}

// Pool returns an edit that changes one of the pools that brokertest.NewWithPools creates.
func Pool(name statement.PoolName, change func(*policy.Pool)) Edit {
	return func(doc *policy.Document) {
		pool := doc.Pools[name]
		change(&pool)
		doc.Pools[name] = pool
	}
}

// Selecting lists three edits that each make the role db-admin select more hosts. The first widens the role to all
// hosts. The other two change the label of the pool "app" and of the host db1 to tier=db. The test must first give both
// the label tier=web.
var Selecting = []Edit{
	Role(func(r *policy.Role) { r.Hosts = policy.Selector{Any: true} }),
	Pool("app", func(p *policy.Pool) { p.Labels = map[string]string{"tier": "db"} }),
	func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": "db"}}}
	},
}

// Operator is an Edit that adds the test user erin to the policy's operators.
func Operator(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "erin"} }

// Pins is an Edit that adds a dummy entry for erin's key to doc.Pins, the list of former operators' messages that stay
// valid. It does nothing while erin is still an operator.
func Pins(doc *policy.Document) {
	if !doc.MayBe(statement.Operator, "erin") {
		doc.Pins = map[statement.Key][]policy.Pin{doc.People["erin"].Keys[0]: {"AAAAAAAAAAAAAAAAAAAAAA"}}
	}
}

// Custodians returns an edit that sets up break-glass access for the named custodians. A login needs two of them. Each
// custodian's key is signtest.Ed25519(name).
func Custodians(names ...policy.CustodianName) Edit {
	return func(doc *policy.Document) {
		keys := map[policy.CustodianName]statement.Key{}
		for _, name := range names {
			keys[name] = signtest.Public(signtest.Ed25519(string(name)))
		}
		doc.Breakglass = &policy.Breakglass{Needed: 2, Longest: policy.BreakglassLongest, Delay: statement.Day, Custodians: keys}
	}
}

// Recordings returns an edit that sets how many days brokers keep session recordings.
func Recordings(days statement.Seconds) Edit {
	return func(doc *policy.Document) {
		brokertest.WithRecordings(doc)
		doc.Recordings.Keep = days * statement.Day
	}
}
