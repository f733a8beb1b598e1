package summary

import (
	"cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Classes of the Open Cybersecurity Schema Framework 1.3.0. The thousands are the category.
const (
	detectionFinding = 2004
	authentication   = 3002
	entityManagement = 3004
	userAccess       = 3005

	otherActivity = 99
)

type object = map[string]any

var ocsfSeverities = map[policy.Severity]int{policy.Info: 1, policy.Warning: 3, policy.Critical: 5}

// OCSF returns the row as an OCSF event. The whole row is in "unmapped".
func (e Event) OCSF() map[string]any {
	class, activity, event := e.ocsfClass()
	event["class_uid"], event["category_uid"] = class, class/1000
	event["activity_id"], event["type_uid"] = activity, class*100+activity
	event["time"], event["severity_id"] = int64(e.At)*1000, ocsfSeverities[e.Severity]
	event["message"], event["unmapped"], event["status_id"] = e.Sentence(), e, 1
	metadata := object{"version": "1.3.0", "uid": e.ID, "event_code": e.Kind,
		"product": object{"name": "pim-ssh", "vendor_name": "pim-ssh"}}
	if event["metadata"] = metadata; e.Request != "" {
		metadata["correlation_uid"] = e.Request
	}
	if activity == otherActivity {
		event["activity_name"] = e.Kind
	}
	if e.Kind == "StatementRefused" || e.Kind == "RequestDenied" || e.Detail == string(statement.SessionRefused) {
		event["status_id"] = 2
	}
	if e.Source != "" && class != detectionFinding {
		event["src_endpoint"] = object{"ip": e.Source}
	}
	return event
}

// ocsfClass returns class and activity, and the members that the class requires.
func (e Event) ocsfClass() (class, activity int, members object) {
	user := object{"name": cmp.Or(e.Person, "unknown")}
	access := object{"user": user, "privileges": []statement.RoleName{cmp.Or(e.Role, "unknown")}}
	switch e.Kind {
	case KindAlert:
		return detectionFinding, 1, object{"finding_info": object{"uid": e.ID, "title": e.Detail, "desc": e.What}}
	case "GrantOpened":
		return userAccess, 1, access
	case "GrantReturned", "GrantRevoked", "GrantLapsed":
		return userAccess, 2, access
	case "HostReported":
		session := object{"user": user, "dst_endpoint": object{"hostname": e.Actor}}
		switch statement.ReportWhat(e.Detail) {
		case statement.SessionOpened, statement.SessionRefused, statement.HostEntered:
			return authentication, 1, session
		case statement.SessionClosed, statement.HostLeft:
			return authentication, 2, session
		}
	}
	if e.Request != "" {
		return userAccess, otherActivity, access
	}
	return entityManagement, otherActivity,
		object{"entity": object{"name": cmp.Or(string(e.Person), Join(e.Hosts, ","), "pim-ssh")}}
}
