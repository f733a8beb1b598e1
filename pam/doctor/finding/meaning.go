package finding

// Subject says what a finding is about, where its ID alone does not determine the effect. For example, PAMNotCalled
// blocks logins if the subject is "sshd", and sudo if it is "sudo". A Subject is one of the constants below, or the
// name of a PAM service or sudo option.
type Subject string

// Subjects other than PAM services and sudo options.
const (
	AboutPrincipals     Subject = "principals"      // the sshd keywords that make sshd ask the agent
	AboutServiceAccount Subject = "service account" // a sudo rule that applies only to service accounts
	AboutLoginSessions  Subject = "login sessions"  // the shared PAM stack that calls pam_systemd
	AboutRoot           Subject = "root"            // root's own user manager
	AboutOthersFiles    Subject = "others' files"   // an account or a unit file that enforce may not change
	AboutSkippedLine    Subject = "skipped line"    // an invalid sudoers line, which sudo-rs ignores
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
		// Block nothing. If the change opens a bypass, another finding reports and blocks that. And our PAM module
		// still refuses cron and at.
		return Written, ""
	case AccountNotGoverned, UserManager:
		return Written, Logins // a session or its processes could run outside the grant's unit, and outlive it
	case SudoersNoDeny:
		return Written, Sudo // with any grant, a user could also use their old sudo rules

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
			return Widens, Logins // sshd would accept certificates without asking the agent
		}
		return OtherWay, ""

	case SudoConfPlugin, SudoConfPluginDir, SudoersOfNoGrant, SudoersSources:
		return Widens, Sudo // sudo could let a user with a grant run more than the grant's rules allow
	case SudoersRuleBehindDeny:
		if about == AboutServiceAccount {
			return OtherWay, "" // block nothing: a service account holds no grant, so PAM refuses its sudo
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
			return Widens, SudoRules // pam_systemd would move sudo's command out of the unit that ends with the grant
		}
		// Block nothing here. Each PAM service that no longer calls our module gets its own finding, which blocks
		// access.
		return OtherWay, ""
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
			// Earlier findings need not stay in effect, because doctor still checks the rest of sudoers. If that fails
			// too, there is a separate Unreadable finding.
			return Unread, ""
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
		// This finding is normal for a few seconds after each policy revision. The Connection kind keeps it from
		// raising an alert.
		return Connection, ""

	case UserServices:
		if about == AboutRoot {
			return Unfit, "" // block nothing: root can start lasting services without a user manager anyway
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
