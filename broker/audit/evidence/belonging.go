package evidence

import (
	"maps"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// checkBelonging names the events that are in the record, but are about no grant or entry of the folder. A request to
// extend one belongs to it, granted or not.
func (f *Folder) checkBelonging() {
	ids := map[string]bool{}
	for _, listed := range f.contents.Accesses {
		ids[listed.ID] = true
	}
	for _, index := range slices.Sorted(maps.Keys(f.events)) {
		e := f.events[index]
		if extended := Extended(e); extended != "" && ids[extended] {
			ids[subjectOf(e)] = true
		}
		switch e.(type) {
		case *event.HostEnrolled, *event.HostRenewed, *event.HostRemoved, *event.ProviderKeysChanged:
			continue
		case *event.HostReported:
			if f.contents.AllReports {
				continue
			}
		}
		if id := subjectOf(e); id == "" || !ids[id] {
			f.files.fault(eventName(index)+".json", "it does not belong to any grant or break-glass session in this folder")
		}
	}
}

// Extended returns the id of the grant that an event asks to extend; "" for any other event.
func Extended(e event.Event) string {
	var request statement.Request
	if filed, is := e.(*event.RequestFiled); !is || json.Unmarshal(filed.Proof.Payload, &request) != nil {
		return ""
	}
	return request.Extends
}

// subjectOf returns the id of the grant or entry that an event claims to be about; "" if there is none.
func subjectOf(e event.Event) string {
	var stem broker.Stem
	switch e := e.(type) {
	case *event.RequestFiled:
		stem = broker.StemOf(e.Proof.Hash())
	case *event.DecisionFiled:
		stem = e.Request.Stem()
	case *event.RequestApproved:
		stem = e.Request.Stem()
	case *event.GrantOpened:
		stem = e.Grant.ID.Stem()
	case *event.CertificateIssued:
		stem = e.Grant.Stem()
	case *event.GrantStarted:
		stem = e.Grant.Stem()
	case *event.GrantAlerted:
		stem = e.Grant.Stem()
	case *event.GrantReturned:
		stem = e.Grant.Stem()
	case *event.GrantRevoked:
		stem = e.Grant.Stem()
	case *event.GrantLapsed:
		stem = e.Grant.Stem()
	case *event.GrantReviewed:
		stem = e.Grant.Stem()
	case *event.EntryReviewed:
		return e.Session + "@" + string(e.Host)
	case *event.HostReported:
		var r statement.Report
		if json.Unmarshal(e.Proof.Payload, &r) == nil && r.Grant != "" {
			return r.Grant
		}
		return r.Session + "@" + string(e.Host)
	default:
		return ""
	}
	return string(stem.Grant())
}
