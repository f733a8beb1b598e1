package enforce

import "slices"

// Kind says what a finding means for grants.
type Kind string

// The closed set of kinds.
const (
	// Written: somebody changed what enforce wrote. The agent writes it again.
	Written Kind = "written"
	// Mended: the same, but it only keeps custodians out or removes the end of their sessions.
	Mended Kind = "mended"
	// Widens: it lets our own certificates, rules or groups give more than a grant says. That part of all grants is
	// withheld.
	Widens Kind = "widens"
	// OtherWay: somebody opened another way to get privileges. Operators are told until somebody closes or accepts it.
	// Grants continue.
	OtherWay Kind = "other_way"
	// Unread: something cannot be read, or a tool refuses it. The last known state still counts.
	Unread Kind = "unread"
	// Unfit: the host cannot do its work, or something should be repaired. It opens nothing.
	Unfit Kind = "unfit"
	// Connection: like Unfit, but brokers notice it themselves.
	Connection Kind = "connection"
)

// Part is a part of what grants give. A text may have several, separated by a space.
type Part string

// The closed set of parts.
const (
	Logins Part = "logins" // logins by certificate
	// Sudo is sudo under grants that do not allow everything as root. PAM refuses it.
	Sudo Part = "sudo"
	// SudoRules is all sudo under grants. If sudo does not ask PAM, the rules of grants are removed.
	SudoRules Part = "sudo_rules"
	Groups    Part = "groups"
	// OneAccount is logins and sudo as the account that is the place of the finding.
	OneAccount Part = "account"
)

// Meaning is what a finding means for grants, and why.
type Meaning struct {
	Kind Kind
	// Withholds are the parts of all grants here that are withheld. For Written: if the file cannot be repaired. For
	// Unread: only what was withheld before.
	Withholds Part
	Why       string
}

// MeaningOf returns the meaning of a finding by its id and, if an id has several meanings, by its subject. An unknown
// id is another way to get privileges.
func MeaningOf(id, about string) Meaning {
	if m, known := meanings[id+" "+about]; known {
		return m
	}
	if m, known := meanings[id]; known {
		return m
	}
	return Meaning{Kind: OtherWay, Why: "this version does not know it"}
}

// MayAccept reports whether host.yaml can accept a finding: another way to get privileges, or what an administrator may
// intend and the host cannot know.
func MayAccept(kind Kind, id, where string) bool {
	return kind == OtherWay || slices.Contains([]string{"console_closed", "sshd_port", "user_services"}, id) ||
		id == "breakglass_sshd" && where == fromSomeAddresses
}

// meanings has every id of enforce and doctor. An entry "ID SUBJECT" takes precedence over "ID".
var meanings = map[string]Meaning{
	"account_not_governed": {Written, Logins, "the PAM module puts no session of that account into its grant's unit"},
	"console_mode":         {Written, "", "root's password opens the console, and every such login raises an alarm"},
	"file_changed":         {Written, "", "what the changed text opens has ids of its own"},
	"file_gone":            {Written, "", "what its absence opens has ids of its own"},
	"pam_moves_sessions":   {Written, "", "only root can call these services, and root can move processes anyway"},
	"scheduler_open":       {Written, "", "cron and at ask PAM too, which refuses the account without a grant"},
	"sudoers_no_deny":      {Written, Sudo, "a rule from before enforce lets the holder of any grant run more"},
	"user_manager":         {Written, Logins, "what a session has its user manager start outlives the window"},

	"sshd_ca_elsewhere":      {Widens, Logins, "a certificate opens an account that no grant gives"},
	"sshd_ca_for_others":     {Widens, Logins, "a certificate opens an account that no grant gives"},
	"sshd_match_before_ours": {OtherWay, "", "a key or password may open an account that only a grant should open"},
	"sshd_overruled":         {OtherWay, "", "a key or password may open an account that only a grant should open"},
	"sshd_without_pam":       {Widens, Logins, "a login outlives the window, in no grant's unit"},
	"sshd_included_for_some": {OtherWay, "", "for other connections it is as it was before enforce"},
	"sshd_not_included":      {OtherWay, "", "that sshd lets people in as it did before enforce"},
	"sshd_of_another_make":   {OtherWay, "", "it lets people in by its own rules"},
	"sshd_refuses":           {Unread, Logins, "sshd itself goes on with what it read before"},
	"sshd_unread":            {Unread, Logins, "sshd itself goes on with what it read before"},

	"sshd_match_before_ours " + aboutPrincipals: {Widens, Logins,
		"sshd does not ask the agent which certificates count"},
	"sshd_overruled " + aboutPrincipals: {Widens, Logins,
		"sshd does not ask the agent which certificates count"},

	"sudo_without_pam":             {Widens, SudoRules, "a run outlives the window, in no grant's unit"},
	"sudo_without_pam pam_session": {OtherWay, "", "a run is in its grant's unit, but brokers get no report of it"},
	"sudo_conf_plugin":             {Widens, Sudo, "other rules decide what the holder of a grant runs"},
	"sudo_conf_plugin_dir":         {Widens, Sudo, "other rules decide what the holder of a grant runs"},
	"sudoers_of_no_grant":          {Widens, Sudo, "whoever holds any grant may run what the rule says"},
	"sudoers_rule_behind_deny":     {Widens, Sudo, "whoever holds any grant may run what the rule says"},
	"sudoers_sources":              {Widens, Sudo, "other rules decide what the holder of a grant runs"},
	"sudoers_after_ours":           {OtherWay, "", "what the file says has ids of its own"},
	"sudoers_last_line":            {OtherWay, "", "what the line says has ids of its own"},
	"sudoers_refused":              {Unread, Sudo + " " + SudoRules, "sudo itself passes over what it cannot read"},

	"sudoers_rule_behind_deny " + aboutService: {OtherWay, "", "PAM refuses whoever holds no grant"},

	"pam_common": {OtherWay, "", "services that lose our line by it have ids of their own"},
	"pam_common common-session": {Widens, Logins,
		"a login is moved out of its grant's unit, and outlives the window"},
	"pam_ends_before_ours":        {OtherWay, Groups, "the service starts what would keep a grant's groups"},
	"pam_ends_before_ours sshd":   {Widens, Logins + " " + Groups, "a login outlives the window, in no grant's unit"},
	"pam_ends_before_ours sudo":   {Widens, SudoRules, "a run outlives the window, in no grant's unit"},
	"pam_ends_before_ours sudo-i": {Widens, SudoRules, "a run outlives the window, in no grant's unit"},
	"pam_not_called":              {OtherWay, Groups, "the service starts what would keep a grant's groups"},
	"pam_not_called sshd":         {Widens, Logins + " " + Groups, "a login outlives the window, in no grant's unit"},
	"pam_not_called sudo":         {Widens, SudoRules, "a run outlives the window, in no grant's unit"},
	"pam_not_called sudo-i":       {Widens, SudoRules, "a run outlives the window, in no grant's unit"},
	"pam_lets_pass": {Widens, Logins + " " + SudoRules + " " + Groups,
		"no session is in its grant's unit"},

	"mode":              {OtherWay, "", "who can write to the file can make themselves root"},
	"owner":             {OtherWay, "", "who owns the file can make themselves root"},
	"scheduler_allows":  {OtherWay, "", "the account starts jobs that are in no grant's unit"},
	"exemption_refused": {Unfit, "", "the account goes without the exemption, and everybody else as before"},
	"file_missing":      {Unfit, "", "without a file of ours its part refuses"},
	"unread": {Unread, Logins + " " + Sudo + " " + SudoRules + " " + Groups + " " + OneAccount,
		"nobody knows what is behind it"},
	"settings_unread": {Unread, "", "the settings that were read last still count"},

	"user_services":      {Unfit, OneAccount, "what a session has the user manager start would outlive the window"},
	"user_services root": {Unfit, "", "root can have systemd start anything anyway"},

	"enforce_refuses": {Unfit, "", "this host only observes"},
	"enforce_untried": {Unfit, "", "this host only observes"},

	"linger":             {Unfit, "", "while the user manager is masked nothing starts by it"},
	"readable_by_others": {Unfit, "", "who reads this host's key can speak for it, and start nothing on it"},
	"sudoers_defaults":   {Unfit, "", "it widens a grant for single commands, which is no sandbox anyway"},

	"breakglass_account":        {Mended, "", "custodians cannot enter"},
	"breakglass_account taken":  {Unfit, "", "custodians cannot enter"},
	"breakglass_drill":          {Unfit, "", "nobody knows whether custodians can enter"},
	"breakglass_drill_failed":   {Unfit, "", "custodians could not do everything when they tried"},
	"breakglass_entries":        {Mended, "", "entries would be only in /run, which a reboot clears"},
	"breakglass_keys":           {Mended, "", "custodians cannot enter, or others can"},
	"breakglass_pam":            {Mended, "", "other lines in PAM's files may keep custodians out"},
	"breakglass_program":        {Unfit, "", "custodians cannot enter"},
	"breakglass_sshd":           {Unfit, "", "custodians cannot enter by ssh"},
	"breakglass_sudo":           {Unfit, "", "custodians cannot become root"},
	"breakglass_unit":           {Mended, "", "a session of custodians has no fixed end, or does not start"},
	"breakglass_unit overruled": {Unfit, "", "a session of custodians has no fixed end, or does not start"},

	"account_unusable":     {Unfit, "", "the host refuses the login despite a grant"},
	"agent_behind":         {Unfit, "", "the agent judges by an older policy until it reads the spool again"},
	"agent_not_enabled":    {Unfit, "", "after a reboot nothing starts under a grant"},
	"clock_skew":           {Unfit, "", "windows begin and end by this clock"},
	"clock_unsynchronised": {Unfit, "", "windows begin and end by this clock"},
	"console_closed":       {Unfit, "", "when sshd or sudo is broken, nobody can enter to repair it"},
	"disk_full":            {Unfit, "", "what must not be lost cannot be written"},
	"file_altered":         {Unfit, "", "dpkg compares programs, and does not say what they do"},
	"granting_stopped":     {Unfit, "", "the agent starts nothing, and says why"},
	"host_removed":         {Unfit, "", "the agent starts nothing for ever"},
	"machine_copied":       {Connection, "", "the agent reports it by itself"},
	"not_enrolled":         {Unfit, "", "there are no grants here"},
	"package_unknown":      {Unfit, "", "dpkg does not know our package, and updates will not come"},
	"policy_expired":       {Unfit, "", "nothing starts under an expired policy"},
	"policy_expires_soon":  {Unfit, "", "nothing starts under an expired policy"},
	"sshd_not_listening":   {Unfit, "", "nobody logs in, with or without a grant"},
	"sshd_port":            {Unfit, "", "people's ssh dials a port at which no sshd answers"},
	"userdb_group":         {Unfit, "", "groups of a grant do not count"},
	"userdb_missing":       {Unfit, "", "groups of a grant do not count"},
	"version_kernel":       {Unfit, "", "nothing here was tried with it"},
	"version_openssh":      {Unfit, "", "nothing here was tried with it"},
	"version_sudo":         {Unfit, "", "the agent itself withholds sudo below its floor"},
	"version_systemd":      {Unfit, "", "nothing here was tried with it"},

	"agent_silent":       {Connection, "", "brokers miss the agent"},
	"broker_unreachable": {Connection, "", "the broker misses this host"},
	"brokers_unheard":    {Connection, "", "brokers miss the agent"},
}

// aboutPrincipals is the subject of findings about the keywords that make sshd ask the agent.
const aboutPrincipals = "principals"
