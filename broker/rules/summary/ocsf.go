package summary

import (
	"cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// OCSF is an event in the format of the Open Cybersecurity Schema Framework 1.3.0, using that schema's "host" profile.
// Its JSON must stay backward compatible.
type OCSF struct {
	ActivityID   int                  `json:"activity_id"`
	ActivityName broker.EventKind     `json:"activity_name,omitzero"`
	Actor        ocsfActor            `json:"actor"`
	CategoryUID  int                  `json:"category_uid"`
	ClassUID     int                  `json:"class_uid"`
	Device       ocsfDevice           `json:"device,omitzero"`
	DstEndpoint  ocsfEndpoint         `json:"dst_endpoint,omitzero"`
	Entity       ocsfNamed            `json:"entity,omitzero"`
	FindingInfo  ocsfFinding          `json:"finding_info,omitzero"`
	Message      string               `json:"message"`
	Metadata     ocsfMetadata         `json:"metadata"`
	Privileges   []statement.RoleName `json:"privileges,omitempty"`
	Process      ocsfProcess          `json:"process,omitzero"`
	Resource     ocsfNamed            `json:"resource,omitzero"`
	Resources    []ocsfNamed          `json:"resources,omitempty"`
	SeverityID   int                  `json:"severity_id"`
	SrcEndpoint  ocsfEndpoint         `json:"src_endpoint,omitzero"` // the actor's address
	StatusID     int                  `json:"status_id"`
	Time         int64                `json:"time"` // in milliseconds, like all OCSF times
	TypeUID      int                  `json:"type_uid"`
	Unmapped     Event                `json:"unmapped"`
	User         ocsfUser             `json:"user,omitzero"`
}

type (
	ocsfActor struct {
		AppName string   `json:"app_name,omitzero"`
		User    ocsfUser `json:"user,omitzero"`
	}
	ocsfUser struct {
		Account ocsfNamed `json:"account,omitzero"`
		Name    string    `json:"name"`
	}
	ocsfNamed struct {
		Name string `json:"name"`
		Type string `json:"type,omitzero"`
	}
	ocsfDevice struct {
		Hostname statement.HostName `json:"hostname"`
		TypeID   int                `json:"type_id"`
	}
	ocsfEndpoint struct {
		Hostname statement.HostName `json:"hostname,omitzero"`
		IP       string             `json:"ip,omitzero"`
	}
	ocsfFinding struct {
		Desc  string `json:"desc"`
		Title string `json:"title"`
		UID   string `json:"uid"`
	}
	ocsfProcess struct {
		CmdLine string   `json:"cmd_line"`
		UID     string   `json:"uid"` // the row's ID; OCSF requires a uid or a pid, and hosts report no pid
		User    ocsfUser `json:"user,omitzero"`
	}
	ocsfMetadata struct {
		CorrelationUID broker.RequestID `json:"correlation_uid,omitzero"`
		EventCode      broker.EventKind `json:"event_code"`
		LoggedTime     int64            `json:"logged_time"`
		Product        ocsfProduct      `json:"product"`
		Profiles       []string         `json:"profiles"`
		UID            string           `json:"uid"`
		Version        string           `json:"version"`
	}
	ocsfProduct struct {
		Name       string `json:"name"`
		VendorName string `json:"vendor_name"`
	}
)

// Constants defined by the OCSF schema.
const (
	ocsfSuccess = 1 // a status ID; in OCSF's finding events, the same value means "new"
	ocsfFailure = 2
	ocsfServer  = 1
	ocsfMaxText = 65535
)

var ocsfSeverities = map[policy.Severity]int{policy.Info: 1, policy.Warning: 3, policy.Critical: 5}

// AsOCSF converts e to an OCSF event. It also includes all of e in the Unmapped field, which OCSF provides for vendor
// data.
func (e Event) AsOCSF() OCSF {
	kind := e.ocsfType()
	o := OCSF{TypeUID: int(kind), ClassUID: kind.class(), CategoryUID: kind.class() / 1000, ActivityID: int(kind % 100),
		Time: int64(e.When()) * 1000, SeverityID: ocsfSeverities[e.Severity], StatusID: ocsfSuccess,
		Message: text.Shorten(e.Sentence(), ocsfMaxText), Actor: e.ocsfActor(), Unmapped: e,
		Metadata: ocsfMetadata{CorrelationUID: e.Request, EventCode: e.Kind, LoggedTime: int64(e.At) * 1000,
			Product: ocsfProduct{"pim-ssh", "pim-ssh"}, Profiles: []string{"host"}, UID: e.ID, Version: "1.3.0"}}

	if o.ActivityID == otherActivity {
		o.ActivityName = e.Kind
	}
	if e.Kind == "StatementRefused" || e.Kind == "RequestDenied" || e.Detail == string(statement.SessionRefused) {
		o.StatusID = ocsfFailure
	}
	if len(e.Hosts) == 1 {
		o.Device = ocsfDevice{e.Hosts[0], ocsfServer}
	}
	if o.ClassUID != detectionFinding && o.ClassUID != processActivity {
		o.SrcEndpoint.IP = e.Source
	}

	o.addClassMembers(e)
	return o
}

func (o *OCSF) addClassMembers(e Event) {
	switch o.ClassUID {
	case processActivity:
		o.Process = ocsfProcess{e.Command, e.ID, ocsfUser{Name: string(e.Account)}}
	case detectionFinding:
		o.FindingInfo = (ocsfFinding{text.Shorten(e.What, ocsfMaxText), e.Detail, e.ID})
		if e.Person != "" {
			o.Resources = []ocsfNamed{{string(e.Person), "User"}}
		}
	case accountChange:
		o.User = e.ocsfUser()
	case authentication:
		o.User = e.ocsfUser()
		o.DstEndpoint.Hostname = o.Device.Hostname
	case userAccess:
		o.User = e.ocsfUser()
		o.Privileges = []statement.RoleName{e.Role}
		o.Resource.Name = Some(e.Scope(), ",")
	case entityManagement:
		o.Entity = e.ocsfEntity()
	}
}

// ocsfUser returns the user whom the row is about. If the user is unknown, as for root at a console, it uses the
// account's name.
func (e Event) ocsfUser() ocsfUser {
	return ocsfUser{ocsfNamed{Name: string(e.Account)}, cmp.Or(string(e.Person), string(e.Account))}
}

// ocsfActor returns the user who acted, or else the program.
func (e Event) ocsfActor() ocsfActor {
	switch kind := e.ocsfType(); {
	// For a sudo command, name only the user. e.Account is the account that the command ran as, not the user's own.
	case kind == launch && e.Person != "":
		return ocsfActor{User: ocsfUser{Name: string(e.Person)}}
	case kind.class() == authentication:
		return ocsfActor{User: e.ocsfUser()}
	case e.ByHost():
		return ocsfActor{AppName: "pim-hostd"}
	// A GrantOpened row has the grant's holder as its Actor, but it is really the brokers that open a grant.
	case e.Actor == "" || e.Kind == "GrantOpened":
		return ocsfActor{AppName: "pim-brokerd"}
	}
	return ocsfActor{User: ocsfUser{Name: e.Actor}}
}

func (e Event) ocsfEntity() ocsfNamed {
	switch {
	case e.Kind == "PolicyAdopted":
		return ocsfNamed{"pim-ssh", "Policy"}
	case len(e.Hosts) > 0:
		return ocsfNamed{Some(e.Hosts, ","), "Device"}
	case e.Person != "":
		return ocsfNamed{string(e.Person), "User"}
	}
	return ocsfNamed{Name: cmp.Or(string(e.Request), "pim-ssh")}
}
