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

// Pool changes a pool of brokertest.NewWithPools.
func Pool(name statement.PoolName, change func(*policy.Pool)) Edit {
	return func(doc *policy.Document) {
		pool := doc.Pools[name]
		change(&pool)
		doc.Pools[name] = pool
	}
}

// Selecting lists three edits that bring hosts into the role db-admin: widening the role to all hosts, relabelling the
// pool app, and relabelling the host db1. The pool and the host must start with the label tier=web.
var Selecting = []Edit{
	Role(func(r *policy.Role) { r.Hosts = policy.Selector{Any: true} }),
	Pool("app", func(p *policy.Pool) { p.Labels = map[string]string{"tier": "db"} }),
	func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": "db"}}}
	},
}

// Operator makes erin an operator.
func Operator(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "erin"} }

// Pins changes the policy's Pins section, by adding a dummy entry for erin's key. It does nothing while erin is an
// operator, because pins are meant for the keys of former operators.
func Pins(doc *policy.Document) {
	if !doc.MayBe(statement.Operator, "erin") {
		doc.Pins = map[statement.Key][]policy.Pin{doc.People["erin"].Keys[0]: {"AAAAAAAAAAAAAAAAAAAAAA"}}
	}
}

// Custodians sets the custodians, of whom two are needed. Each has the key signtest.Ed25519 of their name.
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
