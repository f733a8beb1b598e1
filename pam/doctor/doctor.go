package doctor

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/report"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/uplink/link"
)

// Finding is one problem on the host. Its ID is stable, while What and Next are text for users.
type Finding = finding.Finding

// HostState is what the checks know about the host.
type HostState struct {
	Platform   configfiles.Platform
	Host       broker.Host
	Chain      policy.Chain
	Unread     error // why Host and Chain are unknown; nil on an enrolled host
	Exempt     []configfiles.Exempt
	ExemptKeys []policy.ExemptKey
	Accept     []string // names of findings that host.yaml accepts
	Broker     string   // address to dial instead of the policy's; may be empty
	Settings   error    // why host.yaml cannot be read, in which case its last valid copy applies

	// The agent sets SkipLogins and SkipPackage when it already knows those results. CheckHealth then skips
	// CheckLogins, or the check of the package's files.
	SkipLogins, SkipPackage bool

	// Servers lets several checks share one sshd.Find. It may be nil.
	Servers func() sshd.Found

	Uplink link.Uplink // the connection to pim-uplink, through which the brokers are reached

	Addresses []string // the addresses in this host's enrolment token
	Pool      Pool

	BreakglassFiles report.BreakglassFiles // the files of break-glass sessions, including drills

	AgentDir  string // the agent's state directory
	RunDir    string
	PAMSocket string
	Tools     sudoers.Tools
	Version   string
	Now       func() time.Time
	Account   func(service, account string) error // asks libpam whether an account may log in; nil if it may
	// TryStack has libpam run a PAM account stack, given as text, as for an sshd login from remoteHost.
	TryStack func(stack, account, remoteHost string) error
}

// Report is the output of `pim-hostd doctor -o json`.
type Report struct {
	Host          statement.HostName `json:"host"`
	Mode          string             `json:"mode"` // observing or enforcing
	Version       string             `json:"version"`
	Policy        uint64             `json:"policy"` // the newest revision here; 0 if the host is not enrolled
	PolicyExpires statement.Time     `json:"policy_expires,omitzero"`
	Drilled       statement.Time     `json:"drilled,omitzero"` // when custodians last tested break-glass
	CheckedAt     statement.Time     `json:"checked_at"`
	Findings      []Finding          `json:"findings"` // never null
}

func (p HostState) notEnrolled() Finding {
	return finding.New(finding.NotEnrolled, p.AgentDir, oneLine(p.Unread.Error()),
		"on an operator's machine: pim-ssh host add NAME; then on this host: the pim-hostd join command that it prints")
}

// CheckEnforcement reports the ways to bypass grants, and checks that the host's settings and enrolment can be read. A
// host in observe mode refuses nothing, so it has no bypasses to report.
func CheckEnforcement(ctx context.Context, p HostState) Report {
	r := p.report()
	r.Findings = append(r.Findings, p.checkSettings()...)
	if p.Unread != nil {
		r.Findings = append(r.Findings, p.notEnrolled())
		return r
	}
	if !enforce.Enforcing() {
		return r
	}
	found := findingsOf(ctx, p.host(), p.servers(ctx))
	r.Findings = append(r.Findings, finished(slices.Concat(found, checkRecording(ctx, p)))...)
	r.Findings = append(r.Findings, p.checkModuleRefuses()...)
	return r
}

// checkModuleRefuses checks that PAM refuses a login to an account that requires a grant. Testing one such account is
// enough, because our PAM module treats them all alike.
func (p HostState) checkModuleRefuses() []Finding {
	grantOnly := p.host().GrantOnly
	if len(grantOnly) == 0 {
		return nil
	}
	return p.checkPAM("login", string(grantOnly[0]))
}

func (p HostState) checkSettings() []Finding {
	if p.Settings == nil {
		return nil
	}
	return []Finding{finding.New(finding.SettingsUnread, "/etc/pim-ssh/host.yaml",
		oneLine(p.Settings.Error())+"; the last valid version of the file stays in effect", "fix the file; then: pim-hostd check-config")}
}

// checkPAM returns a finding if libpam admits an account that should need a grant.
func (p HostState) checkPAM(service, account string) []Finding {
	if p.Account(service, account) != nil {
		return nil
	}
	return []Finding{finding.New(finding.PAMLetsPass, service+" "+account,
		"PAM lets "+account+" log in without a grant: pam_pim.so was replaced, or is not called",
		p.Platform.Packages.Reinstall(p.Platform.Packages.Host)+"; then: pim-hostd enforce")}
}

// report returns a report without findings.
func (p HostState) report() Report {
	r := Report{Host: p.Host.Name, Mode: Mode(), Version: p.Version, CheckedAt: statement.TimeOf(p.Now())}
	if p.Unread == nil {
		r.Policy = p.Chain.Ref().Revision
		r.PolicyExpires = p.Chain.Current().Expires
		if p.Chain.Current().Breakglass != nil {
			r.Drilled = p.BreakglassFiles.LastDrill().At
		}
	}
	return r
}

// host returns this machine as an enforce.Host, with the configuration that it should enforce.
func (p HostState) host() enforce.Host {
	h := enforce.Host{Plan: configfiles.ForChain(p.Platform, p.Chain, p.Host.Name, p.Host.Labels)}
	h.Exempt = p.Exempt
	h.ExemptKeys = p.ExemptKeys
	h.Accept = p.Accept
	return h
}

func (p HostState) servers(ctx context.Context) sshd.Found {
	if p.Servers == nil {
		return sshd.Find(ctx, p.Platform)
	}
	return p.Servers()
}

// failsWithout says which kinds of access fail if one of our files is missing.
var failsWithout = map[string]finding.Parts{
	"pim-principals": finding.Parts(finding.Logins),
	"pam_pim.so":     finding.EveryPart,
}

// finished prepares findings for output. It removes line breaks from their texts, which may quote another program's
// output. It also sets the Fails field, which says whether the problem breaks logins, sudo or groups even for a valid
// grant.
func finished(found []Finding) []Finding {
	for i := range found {
		f := &found[i]
		f.Where = oneLine(f.Where)
		f.What = oneLine(f.What)
		f.Next = oneLine(f.Next)
		switch f.ID {
		case finding.AccountUnusable:
			f.Fails = finding.Parts(finding.Logins)
			f.Account = statement.Account(f.Where)
		case finding.OwnAccountsClosed:
			f.Fails = finding.Parts(finding.Logins)
			f.Account = finding.OwnAccounts
		case finding.SSHDHostKeys, finding.SSHDNotListening, finding.SSHDPort:
			f.Fails = finding.Parts(finding.Logins)
		case finding.UserDBGroup, finding.UserDBMissing:
			f.Fails = finding.Parts(finding.Groups)
		case finding.FileMissing:
			f.Fails = failsWithout[path.Base(f.Where)]
		case finding.MachineCopied:
			// The agent already tells the health monitor that this machine is a clone. To avoid a duplicate, set the
			// kind to Connection, because the monitor discards doctor's findings of that kind.
			f.Kind = finding.Connection
		}
	}
	return found
}

// Mode returns "enforcing" or "observing".
func Mode() string {
	if enforce.Enforcing() {
		return "enforcing"
	}
	return "observing"
}

// oneLine makes the output of another program fit on one line.
func oneLine(s string) string {
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"), func(c rune) bool {
		return c < ' ' || c == 0x7f
	}), " ")
}
