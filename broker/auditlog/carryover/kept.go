package carryover

import (
	"encoding/json/v2"
	"fmt"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// slot is the key under which an archive snapshot keeps a copy of an event, such as "the enrolment of host db1". A
// newer event with the same key replaces the older one. The copy is deleted once the brokers' state no longer has the
// host, request or session that it is about.
type slot struct {
	about thing
	name  string
	kind  string
}

// thing is the kind of object that an event is about, such as a host or a request.
type thing int

const (
	aboutDeployment thing = iota // events about the deployment are kept for ever
	aboutHost
	aboutRequest
	// The event is a host's report of a break-glass session, or of a request made on the host. slot.name is then the
	// event's log index.
	aboutReport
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
// newest message about each key. Brokers need that message to send it to hosts. They cannot take it from their state,
// which does not store unblocks.
func slotsOfKeys(p statement.Proof) (slots []slot) {
	var block statement.Block
	_ = json.Unmarshal(p.Payload, &block) // the state machine has already validated the payload
	for _, key := range block.Keys {
		slots = append(slots, slot{aboutDeployment, string(key), string(statement.KindBlock)})
	}
	return slots
}

// neededBy returns a function that reports whether the snapshot must still keep the event in a slot. It must if the
// event's host, request or session is still in the brokers' state.
//
// Deleting the other events is safe. Something that has left the state can come back only through a new event.
func neededBy(state *fsm.State) func(slot) bool {
	reports := map[string]bool{}
	reviews := map[broker.Stem]bool{}
	for _, e := range state.BreakglassSessions() {
		reports[indexName(e.Index)] = true
	}
	for _, a := range state.SudoRequests() {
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
