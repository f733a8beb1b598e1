// Package feature names the first rules version that has each feature. Compare a constant with the version in force, or
// with the newest version that a client or host supports:
//
//	if state.Rules() >= feature.Proposals {
//
// A released value never changes, because brokers must replay old commands with the same results. event.Rules is the
// newest version.
package feature

// Features of rules version 5 (release 0.2.0).
const (
	ReasonCodes          = 5 // reasons are logged as codes instead of text
	StatementsOf020      = 5 // the statements and fields that release 0.2.0 added
	PolicyVersion4       = 5 // brokers accept version 4 of the policy format
	DuplicatesByTerms    = 5 // requests are duplicates only if their times, reasons and tickets match too
	AnnouncementsToHosts = 5 // hosts are told of revisions that are waiting to take effect
	StreamCopyDetection  = 5 // brokers notice when two machines connect with one host's identity
	BreakglassReports    = 5 // brokers accept reports of break-glass sessions
)

// Features of rules version 6 (release 0.3.0).
const (
	StatementsOf030    = 6 // the statements and fields that release 0.3.0 added
	Proposals          = 6 // brokers hold policy revisions that still need signatures
	ProviderKeys       = 6 // brokers store the keys of identity providers
	BlockingFormerKeys = 6 // a key can be blocked after it has left the policy
	RefusalSums        = 6 // one event can summarize many refusals
	DiskWarnings       = 6 // an event warns that a broker's disk is filling
	EndedRequestLimit  = 6 // the state keeps a limited number of ended requests for each user
	UsagePruning       = 6 // old usage of roles' time budgets is dropped from the state
	TOTPReencryption   = 6 // TOTP seeds are re-encrypted when the set of brokers changes
	Compression        = 6 // brokers may compress data on disk, which older releases cannot read
	RecordingHashes    = 6 // brokers accept the hashes of a recording's chunks
	ReportBatches      = 6 // hosts may send reports in batches
	ArchivedActivity   = 6 // clients understand that part of a grant's activity is archived
	Paging             = 6 // clients fetch further pages of hosts and policies
	UnreadyCauses      = 6 // clients can read why a host refuses a role
)

// Features of rules version 7 (release 0.4.0).
const (
	StatementsOf040  = 7 // the statements and fields that release 0.4.0 added
	ReportFields     = 7 // host reports carry their details in structured fields
	QuietAlerts      = 7 // ordinary use raises fewer alerts
	RetentionDelay   = 7 // a shorter retention period takes effect only after a delay
	HostDailyLimit   = 7 // a hard daily limit on what a host adds to the audit log
	EnrolmentBudgets = 7 // daily budgets take account of enrolments and renewals
	FormerGrantEnds  = 7 // a shortened grant remembers when it would have ended
	HostRevisions    = 7 // the state holds the revision that each host last reported
	HostRekeyIndex   = 7 // the state holds the event at which a host's keys last changed
	UnblockEndsSSO   = 7 // SSO sessions from before an unblock stay invalid
)

// Features of rules version 8 (release 0.5.0).
const (
	StatementsOf050      = 8 // the statements and fields that release 0.5.0 added
	TokenBatches         = 8 // one signature covers many host tokens
	RoutineAlerts        = 8 // alerts about expected events need no acknowledgement
	AnnouncementWarnings = 8 // the alert for a waiting revision is a warning by default
	UnattributedChanges  = 8 // an alert blames no user for changes whose author is unclear
	OnCallBotApprovals   = 8 // alerts recognize approvals by the on-call bot
	DenialsByRevokers    = 8 // whoever may revoke a grant may also see and deny its request
	BlockingWaitingKeys  = 8 // the keys of a waiting revision can be blocked
	HookDemandCheck      = 8 // a request is refused if a hook demands more approvals than are possible
	RelabelledHostEnds   = 8 // a relabelled host can still confirm that a grant has ended
	ExtensionTracking    = 8 // an expired grant is kept, so that its ID can be used to find its extensions
	EnrolmentPinCheck    = 8 // a token is refused if a waiting revision removes the key that signed it
	ExpiringDisallowed   = 8 // a pending request expires when a revision no longer allows it
	VerifiedHostRemovals = 8 // a removal records when the host enrolled, and its signed count of reports
	RestoreEndsSSO       = 8 // SSO sessions from before a restore are invalid
	PackedSnapshots      = 8 // snapshots hold the policy's revisions in packed form
)

// Features of rules version 9 (release 0.6.0).
const (
	// Alerts are less noisy. More kinds of policy change need no acknowledgement, a repeated problem has only one open
	// alert, and an alert about a revision lists the most dangerous change first.
	LessAlertNoise       = 9
	CriticalExpiryAlerts = 9 // expiry alerts are critical in the policy's last week
	ReviewAwareAlerts    = 9 // alerts about unused eligibility take account of the role's reviews
	// A revision's list of a departing operator's valid messages (policy.Pin) must be up to date. While that revision
	// waits, the operator cannot remove hosts, because the removal would be missing from the list.
	OutdatedPinCheck    = 9
	RefusingPolicyRaces = 9 // a second revision with the same number is refused without logging a fork
	EndingExtensions    = 9 // when the policy ends a grant, its extensions end too
	ExpiringScheduled   = 9 // a scheduled request expires at the end of its window
	OwnReviews          = 9 // the only admin may close their own alerts and reviews
)
