package carryover

import (
	"fmt"
	"strconv"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// slot is a key for the events that an archive snapshot keeps, such as "the enrolment of host db1". Each slot holds
// only its newest event. The slot is dropped once its host, request or session is no longer in the brokers' state.
type slot struct {
	about thing
	name  string
	kind  string
}

// thing is what an event can be about.
type thing int

const (
	aboutDeployment thing = iota // events about the deployment are kept for ever
	aboutHost
	aboutRequest
	aboutReport // A break-glass session, or a request made on a host. The slot's name is the log index of the host's report.
)

// ofEarlierMachine lists the kinds of kept events that are dropped when a host name is enrolled again, because they
// describe the previous machine.
var ofEarlierMachine = []string{"HostRenewed", "HostDropped", string(statement.HostReady), string(statement.HostPrivileges)}

// slotsOf returns the keys under which an archive snapshot keeps an event. Most events are not kept, and get nil.
func slotsOf(ev event.Event) []slot {
	kind := string(ev.Head().Kind)
	index := indexName(ev.Head().Index)
	switch e := ev.(type) {
	case *event.PolicyAdopted, *event.BrokerAdded, *event.EpochBegun:
		return []slot{{aboutDeployment, index, kind}}
	case *event.ProviderKeysChanged:
		return []slot{{aboutDeployment, fmt.Sprint(e.Set.From), kind}}
	case *event.KeysBlocked:
		return slotsOfKeys(e.Proof)
	case *event.KeysUnblocked:
		return slotsOfKeys(e.Proof)
	case *event.HostEnrolled:
		return []slot{{aboutHost, string(e.Host), kind}}
	case *event.HostRenewed:
		return []slot{{aboutHost, string(e.Host), kind}}
	case *event.HostDropped:
		return []slot{{aboutHost, string(e.Host), kind}}
	case *event.RequestFiled:
		return []slot{{aboutRequest, string(e.Request.Stem()), kind}}
	case *event.GrantOpened:
		return []slot{{aboutRequest, string(e.Grant.Stem), kind}}
	case *event.HostReported:
		var report struct {
			What statement.ReportWhat `json:"what"`
		}
		_ = json.Unmarshal(e.Proof.Payload, &report) // the state machine has already validated the payload
		switch report.What {
		case statement.HostReady, statement.HostPrivileges:
			return []slot{{aboutHost, string(e.Host), string(report.What)}}
		case statement.HostEntered, statement.CommandRequested:
			return []slot{{aboutReport, index, kind}}
		}
	}
	return nil
}

// slotsOfKeys returns one slot for each SSH key that a message blocks or unblocks, so that the snapshot keeps the
// newest message about each key. Brokers must be able to send that message to hosts, and their state does not store
// unblocks.
func slotsOfKeys(p statement.Proof) (slots []slot) {
	var block statement.Block
	_ = json.Unmarshal(p.Payload, &block) // the state machine has already validated the payload
	for _, key := range block.Keys {
		slots = append(slots, slot{aboutDeployment, string(key), string(statement.KindBlock)})
	}
	return slots
}

// neededBy returns a function that reports whether a kept event is still needed, because its host, request or session
// is still in the state. Dropping the other events is safe: anything that has left the state can return only with a new
// event.
func neededBy(state *fsm.State) func(slot) bool {
	reports := map[string]bool{}
	reviews := map[broker.Stem]bool{}
	for _, e := range state.BreakglassSessions() {
		reports[indexName(e.Index)] = true
	}
	for _, a := range state.Asks() {
		reports[indexName(a.Index)] = true
	}
	for _, r := range state.Reviews() {
		reviews[r.Grant.Stem()] = true
	}
	hosts := state.KnownHostNames()
	return func(s slot) bool {
		switch s.about {
		case aboutHost:
			return hosts[statement.HostName(s.name)]
		case aboutRequest:
			_, held := state.Request(broker.Stem(s.name).Request())
			return held || reviews[broker.Stem(s.name)]
		case aboutReport:
			return reports[s.name]
		default:
			return true
		}
	}
}

func indexName(index uint64) string { return strconv.FormatUint(index, 10) }
