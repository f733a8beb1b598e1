// Package feature names the first rules version that has each feature. Compare a constant with the version in force:
//
//	if state.Rules() >= feature.Proposals {
//
// A released value must not change, because brokers must replay old commands with the same results.
package feature

// NewestRules is the newest rules version that this build knows. Every caller sends it to brokers. See event.Rules for
// what a version guarantees.
const NewestRules = 11

// Features of rules version 5 (release 0.2.0).
const (
	ReasonCodes       = 5 // reasons are logged as codes instead of text
	StatementsOf020   = 5 // brokers accept the message types and fields that release 0.2.0 added
	PolicyVersion4    = 5 // brokers accept version 4 of the policy format
	DuplicatesByTerms = 5 // requests are duplicates only if their times, reasons and tickets match too
	BreakglassReports = 5 // brokers accept reports of break-glass sessions
)

// Features of rules version 6 (release 0.3.0).
const (
	StatementsOf030    = 6 // brokers accept the message types and fields that release 0.3.0 added
	Proposals          = 6 // brokers hold policy revisions that still need signatures
	ProviderKeys       = 6 // brokers store the keys of identity providers
	BlockingFormerKeys = 6 // a key can be blocked after it has left the policy
	RefusalSums        = 6 // one event can summarize many refusals
	DiskWarnings       = 6 // an event warns that a broker's disk is filling
	EndedRequestLimit  = 6 // the state keeps a limited number of ended requests for each user
	UsagePruning       = 6 // brokers forget grants that are too old to count against a role's time budget
	TOTPReencryption   = 6 // TOTP seeds are re-encrypted when the set of brokers changes
	Compression        = 6 // brokers may compress data on disk, which older releases cannot read
	RecordingHashes    = 6 // brokers accept the hashes of a recording's chunks
	ReportBatches      = 6 // hosts may send reports in batches
)

// Features of rules version 7 (release 0.4.0).
const (
	StatementsOf040  = 7 // brokers accept the message types and fields that release 0.4.0 added
	ReportFields     = 7 // host reports carry their details in structured fields
	QuietAlerts      = 7 // routine use of pim-ssh no longer raises alerts
	RetentionDelay   = 7 // a shorter retention period takes effect only after a delay
	HostDailyLimit   = 7 // a hard daily limit on what a host adds to the audit log
	EnrolmentBudgets = 7 // hosts' refused and renewed enrolments count against daily audit log budgets
	FormerGrantEnds  = 7 // a shortened grant remembers when it would have ended
	HostRevisions    = 7 // the state holds the revision that each host last reported
	HostRekeyIndex   = 7 // brokers store the audit log index of each host's last change of SSH keys
	UnblockEndsSSO   = 7 // SSO sessions from before an unblock stay invalid
)

// Features of rules version 8 (release 0.5.0).
const (
	StatementsOf050      = 8 // brokers accept the message types and fields that release 0.5.0 added
	TokenBatches         = 8 // one signature covers many host tokens
	RoutineAlerts        = 8 // alerts about expected events need no acknowledgement
	AnnouncementWarnings = 8 // the alert for a waiting revision is a warning by default
	UnattributedChanges  = 8 // an alert about changes left on a host names no user if it is unclear who made them
	OnCallBotApprovals   = 8 // alerts recognize approvals by the on-call bot
	DenialsByRevokers    = 8 // whoever may revoke a grant may also see and deny its request
	BlockingWaitingKeys  = 8 // a key can be blocked before the revision that adds it has taken effect
	HookDemandCheck      = 8 // a request is refused if a hook demands more approvals than are possible
	RelabelledHostEnds   = 8 // a relabelled host can still confirm that a grant has ended
	ExtensionTracking    = 8 // an expired grant is kept, so that its ID can be used to find its extensions
	EnrolmentPinCheck    = 8 // a token is refused if a waiting revision removes the key that signed it
	ExpiringDisallowed   = 8 // a pending request expires when a revision no longer allows it
	VerifiedHostRemovals = 8 // a host's removal records when it enrolled, and how many reports it claims to have sent
	RestoreEndsSSO       = 8 // SSO sessions from before a restore are invalid
	PackedSnapshots      = 8 // Raft snapshots store the policy history in the compact format of policy.Save
)

// Features of rules version 9 (release 0.6.0).
const (
	// Alerts are less noisy. More kinds of policy change need no acknowledgement, a repeated problem has only one open
	// alert, and an alert about a revision lists the most dangerous change first.
	LessAlertNoise       = 9
	CriticalExpiryAlerts = 9 // expiry alerts are critical in the policy's last week
	ReviewAwareAlerts    = 9 // alerts about unused eligibility take account of the role's reviews
	// A revision that removes an operator lists that operator's messages that stay valid (policy.Pin). Brokers check
	// that this list is up to date. While the revision waits for its delay, the operator cannot remove hosts, because
	// those removals would be missing from the list.
	OutdatedPinCheck    = 9
	RefusingPolicyRaces = 9 // a second revision with the same number is refused without logging a fork
	EndingExtensions    = 9 // when the policy ends a grant, its extensions end too
	ExpiringScheduled   = 9 // a scheduled request expires at the end of its window
	OwnReviews          = 9 // the only admin may close their own alerts and reviews
)

// Features of rules version 10 (release 0.7.0).
const (
	SilentHostRemovals = 10 // a host's removal says whether the host was silent
	LeaverAlerts       = 10 // alerts say if a block missed, or a removed user is not blocked
	ReviewedRevisions  = 10 // a revision that two stewards signed is routine, unless it is grave
	OneSignOff         = 10 // a review closes the alert about the same thing, and more alerts are routine
	CommandGrants      = 10 // a request can be for one command
	OwnAlertDelay      = 10 // removing the other admins does not let a user close their own alert at once
	SSOReviews         = 10 // an eligibility review covers the users who have used the role through an SSO group
)

// Features of rules version 11 (release 0.8.0).
const (
	BindingReviews   = 11 // brokers refuse a role to a user whom its eligibility review has removed
	NewKeyTypes      = 11 // messages may have P-384, P-521 and post-quantum keys, and a command may have input
	RoutineLooking   = 11 // single commands are not counted for many_activations if a shell would need no approval and give no root
	ReturningNames   = 11 // a user name that returns to the policy without any of its old keys loses its TOTP secret
	SecondStarts     = 11 // an alert says if a host started an approved command again
	WiderRootIsGrave = 11 // a revision is never routine if it widens emergency root, or moves unapproved root to another account
)
