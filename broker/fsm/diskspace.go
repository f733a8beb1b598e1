package fsm

import "pim-ssh/broker/statement"

// DiskRoom is how much free space a broker's disk must have before a command is recorded.
type DiskRoom int

// The zero value is the greatest: an unknown command could lead to access.
const (
	RoomPlenty DiskRoom = iota // it could lead to access
	RoomSome                   // it changes no access, like a host's report; there may be many
	RoomLeast                  // it takes access away, changes the brokers, or makes room
)

// DiskRoom returns how much room a command needs. What could lead to access is refused while the disk is almost full,
// so that ends of access can still be recorded.
func (c Command) DiskRoom() DiskRoom {
	switch c.Kind {
	case EndAccess, BlockKeys, BlockSubject, RemoveHost, Tick, ChangeCluster, BeginEpoch, ReviewGrant, ActOnAlert,
		ArchiveRecord:
		return RoomLeast
	case FileDecision:
		if bodyOf[statement.Decision](c.Proof).Verdict == statement.Deny {
			return RoomLeast
		}
		return RoomPlenty
	case ReportHost, DropHosts, AcknowledgeAlerts, ReviewEligibility, SendTestMessage, AnnounceDrill, SetProviderKeys,
		WarnOfDisk, SumRefusals:
		return RoomSome
	case FileRequest, IssueCertificate, AdoptPolicy, EnrolHost, RaiseRules, ChangeFactor, ResealFactors, AskRenewal:
		return RoomPlenty
	default:
		return RoomPlenty
	}
}
