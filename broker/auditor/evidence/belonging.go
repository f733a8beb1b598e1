package evidence

import (
	"encoding/json/v2"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// checkBelonging reports a fault for each event that is unrelated to the folder's grants and break-glass sessions.
// Besides a grant's own events, two kinds count as related to it: requests to extend the grant, approved or not, and
// reports about sessions that the grant allowed.
func (f *Folder) checkBelonging() {
	ids := map[string]bool{}
	var causes []uint64
	for _, listed := range f.contents.Accesses {
		ids[listed.ID] = true
		causes = append(causes, listed.Causes...)
	}

	for _, index := range lists.SortedKeys(f.events) {
		e := f.events[index]
		if extended := Extended(e); extended != "" && ids[extended] {
			ids[accessOf(e)] = true
		}

		if event.ChangesEnrolment(e) {
			continue
		}
		switch e.(type) {
		case *event.ProviderKeysChanged:
			continue
		case *event.HostReported:
			if f.contents.AllReports || slices.ContainsFunc(f.Accesses, func(a *Access) bool { return a.Needs(e) }) {
				continue
			}
		}

		id := accessOf(e)
		isListed := id != "" && ids[id]
		if !isListed && !slices.Contains(causes, index) {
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

// accessOf returns the id of the grant or break-glass session that an event claims to be about, or "".
func accessOf(e event.Event) string {
	switch e := e.(type) {
	case *event.RequestFiled: // compute the id from the signed request, and ignore the id that the broker wrote
		return string(broker.StemOf(e.Proof.Hash()).Grant())
	case *event.GrantOpened:
		return string(e.Grant.ID.Stem().Grant())
	case *event.HostReported:
		var r statement.Report
		if json.Unmarshal(e.Proof.Payload, &r) == nil && r.Grant != "" {
			return r.Grant
		}
		return summary.BreakglassID(r.Session, e.Host)
	case *event.RequestExpired: // an expired request never became a grant
		return ""
	}
	subject := summary.SubjectOf(e)
	if subject.Stem == "" {
		return subject.BreakglassID
	}
	return string(subject.Stem.Grant())
}
