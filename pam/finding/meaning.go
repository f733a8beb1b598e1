package finding

// Subject says what a finding is about, where its ID alone does not determine the effect. For example, PAMNotCalled
// blocks logins if the subject is "sshd", and sudo if it is "sudo". A Subject is one of the constants below, or the
// name of a PAM service or sudo option.
type Subject string

// These are the predefined subjects. The name of a PAM service or sudo option can also be used as a Subject.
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

// NewAbout is like the New function, but for finding IDs whose effect depends on what the finding is about; see
// Subject.
func NewAbout(about Subject, id ID, where, what, next string) Finding {
	kind, withholds := meaning(id, about)
	return Finding{ID: id, Where: where, What: what, Next: next, Kind: kind, Withholds: Parts(withholds)}
}

// meaning returns the kind of a finding, and a space-separated list of the kinds of access that it blocks.
func meaning(id ID, about Subject) (Kind, Part) {
	switch id {
	case ConsoleMode, FileChanged, FileGone, PAMMovesSessions, SchedulerOpen:
		// These findings need not block any access. If the changed file lets users bypass grants, a more specific
		// finding does the blocking. If cron or at has been enabled again, our PAM module still refuses them.
		return Written, ""
	case AccountNotGoverned, UserManager:
		return Written, Logins // a session or its processes could run outside the grant's unit, and outlive it
	case SudoersNoDeny:
		return Written, Sudo // with any grant, a user could also use their old sudo rules

	case BreakglassSessions, BreakglassKeys, BreakglassPAM, PAMAsksPassword, PAMRunuser, SSHDPenalties:
		return Restorable, ""
	case BreakglassAccount, BreakglassUnit:
		if about == AboutOthersFiles {
			return Unfit, ""
		}
		return Restorable, ""

	case SSHDCAElsewhere, SSHDCAForOthers, SSHDWithoutPAM:
		// A certificate could log in to an account that its grant does not name, or start a session that outlives the
		// grant.
		return Widens, Logins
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
			return OtherWay, "" // block nothing: the command still ends with its grant, although it is not reported to the brokers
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

	case CloudAgent, SSHDRefusesP384:
		return Warning, ""
	case CommandsRefused:
		return Warning, Commands

	case SettingsUnread:
		return Unread, ""
	case SSHDRefuses, SSHDUnread:
		return Unread, Logins + " " + Commands
	case SudoersRefused:
		if about == AboutSkippedLine {
			// Only one line is skipped, and doctor still checks the rest of sudoers. So there is no need to keep
			// earlier findings about sudo. If the rest cannot be checked either, a separate Unreadable finding keeps
			// them.
			return Unread, ""
		}
		return Unread, Sudo + " " + SudoRules
	case NotEnrolled, Unreadable:
		return Unread, Logins + " " + Sudo + " " + SudoRules + " " + Groups + " " + OneAccount + " " + Commands

	case RecordingReadenv:
		return Restorable, RecordedLogins
	case RecorderOverruled, RecordingEvadable:
		return Unfit, RecordedLogins
	case RecordingSudo:
		return Unfit, RecordedSudo
	case RecorderMissing, RecordingStopped:
		return Unfit, RecordedLogins + " " + RecordedSudo

	case FilesExhausted, NameServiceHangs, PAMModuleUnloadable, PIDsExhausted, PolicyNotApplied, SudoUnusable:
		return Unfit, ""
	case PolicyPending:
		// This finding is normal for a few seconds after each policy revision. It is not a connection problem, but is
		// given that kind because such findings raise no alert.
		return Connection, ""

	case UserServices:
		if about == AboutRoot {
			return Unfit, "" // block nothing: root can start services that outlive a grant even without a systemd user manager
		}
		// Block this account, because processes started through its systemd user manager would outlive the grant.
		return Unfit, OneAccount
	case AccountUnusable, AddressStale, AgentBehind, AgentNotEnabled, BlockForgotten, BlockNotLifted, BlockedKeysLost,
		BlockedKeysRepaired, BlockedKeysUnwritten, BreakglassDrillFailed, BreakglassProgram,
		BreakglassSSHD, BreakglassSudo, ClockSkew, ClockUnsynchronised, ConsoleClosed, DiskFull, DiskHung, DiskUnwritable,
		EndsCrowded, EnforceRefuses, EnforceUntried, ExemptionRefused, FileAltered, FileMissing, FrameSkipped,
		GrantNotOpened, GrantingStopped, HostRemoved, Linger, MachineCopied, PackageUnknown, PolicyExpired,
		PolicyExpiresSoon, PolicyRefused, ReadableByOthers, SELinuxLabel, SELinuxModule, SSHDHostKeys, SSHDNotListening, SSHDPort,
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
