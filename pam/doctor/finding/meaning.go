package finding

// Subject distinguishes findings that share an id but affect grants differently. It is one of the constants below, or
// the name of the PAM service or sudo option concerned.
type Subject string

// Subjects other than PAM services and sudo options.
const (
	AboutPrincipals     Subject = "principals"      // the sshd keywords that make sshd ask the agent
	AboutServiceAccount Subject = "service account" // a sudo rule that names no user's account
	AboutLoginSessions  Subject = "login sessions"  // the shared PAM stack that calls pam_systemd
	AboutRoot           Subject = "root"            // root's own user manager
	AboutOthersFiles    Subject = "others' files"   // an account or a unit file that enforce may not change
	AboutSkippedLine    Subject = "skipped line"    // a line of sudoers that sudo skips
)

// New returns a finding whose Kind and Withholds fields are derived from its ID.
func New(id ID, where, what, next string) Finding { return NewAbout("", id, where, what, next) }

// NewAbout is New for an id whose meaning depends on its subject.
func NewAbout(about Subject, id ID, where, what, next string) Finding {
	kind, withholds := meaning(id, about)
	return Finding{ID: id, Where: where, What: what, Next: next, Kind: kind, Withholds: Parts(withholds)}
}

// meaning returns the kind of a finding, and a space-separated list of the kinds of access that it blocks.
func meaning(id ID, about Subject) (Kind, Part) {
	switch id {
	case ConsoleMode, FileChanged, FileGone, PAMMovesSessions, SchedulerOpen:
		return Written, "" // any bypass that the change causes is a separate finding, and cron and at also ask PAM
	case AccountNotGoverned, UserManager:
		return Written, Logins // a session, or what it starts, would be in no grant's unit
	case SudoersNoDeny:
		return Written, Sudo // an old rule would let the holder of any grant run more

	case BreakglassSessions, BreakglassKeys, BreakglassPAM, PAMAsksPassword, PAMRunuser, SSHDPenalties:
		return Mended, ""
	case BreakglassAccount, BreakglassUnit:
		if about == AboutOthersFiles {
			return Unfit, ""
		}
		return Mended, ""

	case SSHDCAElsewhere, SSHDCAForOthers, SSHDWithoutPAM:
		return Widens, Logins // a certificate would open another account, or outlive the window
	case SSHDMatchBeforeOurs, SSHDOverruled:
		if about == AboutPrincipals {
			return Widens, Logins // sshd would not ask the agent which certificates count
		}
		return OtherWay, ""

	case SudoConfPlugin, SudoConfPluginDir, SudoersOfNoGrant, SudoersSources:
		return Widens, Sudo // other rules would decide what the holder of a grant runs
	case SudoersRuleBehindDeny:
		if about == AboutServiceAccount {
			return OtherWay, "" // PAM refuses whoever holds no grant
		}
		return Widens, Sudo
	case SudoWithoutPAM:
		if about == "pam_session" {
			return OtherWay, "" // sudo still runs in its grant's unit, but the run is not reported to the brokers
		}
		return Widens, SudoRules

	case PAMCommon:
		if about == AboutLoginSessions {
			return Widens, Logins // pam_systemd would move a login out of its grant's unit
		}
		if about == "sudo" {
			return Widens, SudoRules // pam_systemd would move a sudo command out of its grant's unit
		}
		return OtherWay, "" // each service that loses our line gets a separate finding
	case PAMEndsBeforeOurs, PAMNotCalled:
		switch about {
		case "sshd":
			return Widens, Logins + " " + Groups
		case "sudo", "sudo-i":
			return Widens, SudoRules
		}
		return OtherWay, Groups // the service would start processes that keep a grant's groups
	case PAMLetsPass:
		return Widens, Logins + " " + SudoRules + " " + Groups

	case ExemptionReachable, FileMode, FileOwner, PAMJumpsToSystemd, SchedulerAllows, SSHDIncludedForSome,
		SSHDNotIncluded, SSHDOfAnotherMake, SudoersAfterOurs, SudoersLastLine:
		return OtherWay, ""

	case CloudAgent:
		return Warning, ""

	case SettingsUnread:
		return Unread, ""
	case SSHDRefuses, SSHDUnread:
		return Unread, Logins
	case SudoersRefused:
		if about == AboutSkippedLine {
			return Unread, "" // the other sudoers lines are still checked, or else get an Unreadable finding
		}
		return Unread, Sudo + " " + SudoRules
	case Unreadable:
		return Unread, Logins + " " + Sudo + " " + SudoRules + " " + Groups + " " + OneAccount

	case RecordingReadenv:
		return Mended, RecordedLogins
	case RecorderOverruled, RecordingEvadable:
		return Unfit, RecordedLogins
	case RecordingSudo:
		return Unfit, RecordedSudo
	case RecorderMissing, RecordingStopped:
		return Unfit, RecordedLogins + " " + RecordedSudo

	case FilesExhausted, NameServiceHangs, PIDsExhausted, PolicyNotApplied:
		return Unfit, ""
	case PolicyPending:
		return Connection, "" // this clears within seconds of an ordinary revision, so it must not raise an alert

	case UserServices:
		if about == AboutRoot {
			return Unfit, "" // root can have systemd start anything anyway
		}
		return Unfit, OneAccount // processes started through the systemd user manager would outlive the grant
	case AccountUnusable, AddressStale, AgentBehind, AgentNotEnabled, BlockForgotten, BlockNotLifted, BlockedKeysLost,
		BlockedKeysRepaired, BlockedKeysUnwritten, BreakglassDrillFailed, BreakglassProgram,
		BreakglassSSHD, BreakglassSudo, ClockSkew, ClockUnsynchronised, ConsoleClosed, DiskFull, DiskHung, DiskUnwritable,
		EndsCrowded, EnforceRefuses, EnforceUntried, ExemptionRefused, FileAltered, FileMissing, FrameSkipped,
		GrantNotOpened, GrantingStopped, HostRemoved, Linger, MachineCopied, NotEnrolled, PackageUnknown, PolicyExpired,
		PolicyExpiresSoon, PolicyRefused, ReadableByOthers, SELinuxLabel, SELinuxModule, SSHDNotListening, SSHDPort,
		KeyfetchDown, ProviderKeyUnlisted, OwnAccountsClosed, BindingLost, PoolImageExpiresSoon, PoolRenewalFailed,
		PoolTokenOld, SSHDSpecialFile, SudoersDefaults, UserDBGroup, UserDBMissing, VersionKernel, VersionSudo, VersionSystemd:
		return Unfit, ""

	case AgentSilent, AgentStuck, BrokerUnreachable, BrokersBehind, BrokersRefuse, BrokersUnheard, ContactStale,
		DailyCeiling, HostUnknown, NotFollowing, PolicyDelayed, ProviderUnreachable, AuditLogNotBelieved, UplinkDown:
		return Connection, ""
	}
	return OtherWay, "" // an unknown id raises an alert but locks nobody out
}

// CannotRead returns the finding for a file that cannot be read: anything could be in it.
func CannotRead(path string, err error) []Finding {
	return []Finding{New(Unreadable, path, err.Error(), "check the file: ls -l "+path)}
}
