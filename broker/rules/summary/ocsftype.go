package summary

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// OCSF class IDs. The thousands digit is the category.
const (
	processActivity  = 1007
	detectionFinding = 2004
	accountChange    = 3001
	authentication   = 3002
	entityManagement = 3004
	userAccess       = 3005
)

// ocsfType is an OCSF event type ID. OCSF defines it as the class ID times 100, plus the activity ID.
type ocsfType int

func (t ocsfType) class() int { return int(t / 100) }

const otherActivity = 99

const (
	launch           ocsfType = 100*processActivity + 1
	createFinding    ocsfType = 100*detectionFinding + 1
	enableAccount    ocsfType = 100*accountChange + 2
	lockAccount      ocsfType = 100*accountChange + 9
	enableFactor     ocsfType = 100*accountChange + 10
	disableFactor    ocsfType = 100*accountChange + 11
	logon            ocsfType = 100*authentication + 1
	logoff           ocsfType = 100*authentication + 2
	updateEntity     ocsfType = 100*entityManagement + 3
	enrolEntity      ocsfType = 100*entityManagement + 6
	unenrolEntity    ocsfType = 100*entityManagement + 7
	otherOfEntity    ocsfType = 100*entityManagement + otherActivity
	assignPrivileges ocsfType = 100*userAccess + 1
	revokePrivileges ocsfType = 100*userAccess + 2
	otherOfAccess    ocsfType = 100*userAccess + otherActivity
)

var ocsfTypesOfEvents = map[broker.EventKind]ocsfType{
	KindAlert:     createFinding,
	"GrantOpened": assignPrivileges, "GrantReturned": revokePrivileges, "GrantRevoked": revokePrivileges,
	"GrantLapsed":    revokePrivileges,
	"FactorEnrolled": enableFactor, "FactorReset": disableFactor,
	"KeysBlocked": lockAccount, "SubjectBlocked": lockAccount,
	"KeysUnblocked": enableAccount, "SubjectUnblocked": enableAccount,
	"HostEnrolled": enrolEntity, "HostRenewed": updateEntity, "HostRemoved": unenrolEntity, "HostDropped": unenrolEntity,
	"PolicyAdopted": updateEntity,
}

var ocsfTypesOfReports = map[statement.ReportWhat]ocsfType{
	statement.SessionOpened: logon, statement.SessionRefused: logon, statement.HostEntered: logon,
	statement.SessionClosed: logoff, statement.HostLeft: logoff,
	statement.CommandRan: launch,
}

// ocsfType returns a row's OCSF type. It falls back to Entity Management if the row lacks the user or role that its
// class requires.
func (e Event) ocsfType() ocsfType {
	kind := ocsfTypesOfEvents[e.Kind]
	if e.Kind == "HostReported" {
		kind = ocsfTypesOfReports[statement.ReportWhat(e.Detail)]
	}
	if kind == 0 {
		kind = otherOfAccess
	}
	switch class := kind.class(); {
	case class == userAccess && (e.Person == "" || e.Role == ""),
		(class == authentication || class == accountChange) && e.ocsfUser().Name == "":
		return otherOfEntity
	}
	return kind
}
