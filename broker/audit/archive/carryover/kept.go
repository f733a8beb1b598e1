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

// slot is the key under which a snapshot keeps the newest event of one kind about one thing, such as a host. The event
// is kept for as long as the state knows that thing.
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
	aboutReport // a break-glass session or a request made on a host, by the index of its report
)

// ofEarlierMachine lists the kinds of slots that become obsolete when a host of the same name enrols.
var ofEarlierMachine = []string{"HostRenewed", "HostDropped", string(statement.HostReady), string(statement.HostPrivileges)}

// slotsOf returns the slots in which an event is kept. Most events have none.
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

// slotsOfKeys returns a slot for each key in a block or unblock message. The newest message about each key must be
// kept, because brokers send it to hosts and the state does not store unblocks.
func slotsOfKeys(p statement.Proof) (slots []slot) {
	var block statement.Block
	_ = json.Unmarshal(p.Payload, &block) // the state machine has already validated the payload
	for _, key := range block.Keys {
		slots = append(slots, slot{aboutDeployment, string(key), string(statement.KindBlock)})
	}
	return slots
}

// neededBy returns a function that reports whether the state still knows the thing that a slot is about. Once the state
// has forgotten it, only a new event can bring it back.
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
