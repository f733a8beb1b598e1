package doctor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// readSSHDConfigs reads the configuration of every sshd. It returns those that must also be asked with sshd -T: the
// ones that read our drop-in.
func (p checker) readSSHDConfigs(servers sshd.Found) (worth []sshd.Server, found []Finding) {
	for _, other := range servers.Others {
		found = append(found, finding.New(finding.SSHDOfAnotherMake, other.Name,
			other.Name+" (process "+other.PID+") lets people in without asking pim-ssh",
			"stop it, or remove its package: "+p.Platform.Packages.Remove(other.Name)))
	}
	if servers.ProcessesErr != nil {
		found = append(found, enforce.Unreadable("/proc", servers.ProcessesErr)...)
	}
	if servers.ServicesErr != nil {
		found = append(found, finding.New(finding.Unreadable, "systemd", servers.ServicesErr.Error(),
			"systemctl status"))
	}
	for _, s := range servers.Servers {
		all, err := sshd.ReadConfig(s.ConfigFile())
		if err != nil {
			found = append(found, finding.New(finding.SSHDUnread, s.String(), s.String()+": "+err.Error(),
				"stop that sshd, or fix "+s.ConfigFile()))
			continue
		}
		found = append(found, p.verifyCA(all)...)
		found = append(found, p.verifyFirst(s.ConfigFile(), all)...)
		if len(p.AccountSettings()) == 0 || all.IncludesOurs() {
			worth = append(worth, s)
		}
	}
	return worth, found
}

// verifySSHDAnswers asks each sshd for its settings by account: grant-only accounts must open only with our
// certificates, and no other account may accept our CA.
func (p checker) verifySSHDAnswers(ctx context.Context, servers []sshd.Server) []Finding {
	var found []Finding
	for _, s := range servers {
		all, err := sshd.ReadConfig(s.ConfigFile())
		if err != nil {
			found = append(found, enforce.Unreadable(s.ConfigFile(), err)...)
			continue
		}
		found = append(found, p.verifyAccounts(ctx, s, all)...)
		others := p.OtherAccounts()
		if !all.MatchesByUser() {
			others = others[:min(1, len(others))]
		}
		found = append(found, p.verifyOthers(ctx, s, others, all.MatchedConnections())...)
	}
	return found
}

// verifyAccounts checks the grant-only accounts for each kind of connection. It reports each account and keyword once.
func (p checker) verifyAccounts(ctx context.Context, s sshd.Server, all sshd.Config) []Finding {
	var found []Finding
	reported := map[string]bool{}
	from := all.Connections()
	for _, a := range p.accountsToCheck(all) {
		for _, c := range from {
			have, err := s.Settings(ctx, string(a), c)
			if err != nil {
				return append(found, sshdRefuses(s, err))
			}
			found = append(found, slices.DeleteFunc(p.verifyGrantOnly(s, string(a), c, have), func(f Finding) bool {
				again := reported[f.Name()]
				reported[f.Name()] = true
				return again
			})...)
		}
	}
	return found
}

// accountsToCheck returns the grant-only accounts for which sshd may have different settings. One is enough if our own
// Match names all of them and no other Match depends on the user.
func (p checker) accountsToCheck(all sshd.Config) []statement.Account {
	text, err := os.ReadFile(configfiles.SSHDDropIn)
	if err != nil || string(text) != p.SSHD() || all.MatchesByUser() {
		return p.GrantOnly
	}
	return p.GrantOnly[:min(1, len(p.GrantOnly))]
}

// verifyOthers checks the other accounts, for a local connection and for those that a Match depends on.
func (p checker) verifyOthers(ctx context.Context, s sshd.Server, others []statement.Account, from []sshd.Connection) []Finding {
	var found []Finding
	// With grant-only accounts, verifyGrantOnly has checked that.
	needsPAM := len(p.GrantOnly) == 0 && (p.OwnLogins || p.ListedKeys != nil)
	for _, account := range others {
		name := string(account)
		for _, c := range append([]sshd.Connection{sshd.Local()}, from...) {
			have, err := s.Settings(ctx, name, c)
			if err != nil {
				return append(found, sshdRefuses(s, err))
			}
			if needsPAM {
				found, needsPAM = append(found, verifyUsesPAM(s, have)...), false
			}
			if p.hasOurCA(have.Get("TrustedUserCAKeys")) && !(p.OpensOwnAccounts() && p.asksAgent(have)) {
				found = append(found, finding.New(finding.SSHDCAForOthers, s.String()+" "+name,
					s.String()+": "+name+" accepts certificates from the pim-ssh CA, but no role gives that account "+
						"on this host",
					"find the setting that overrides "+configfiles.SSHDDropIn+": "+s.SettingsCommand(name, c)))
				break
			}
		}
	}
	return found
}

// asksAgent reports whether sshd accepts a certificate of our CA only if the agent names its principal.
func (p checker) asksAgent(have sshd.Settings) bool {
	return !slices.ContainsFunc(p.CertificateSettings(), func(want configfiles.Setting) bool {
		return !sshd.SameValue(have.Get(want.Keyword), want.Value)
	})
}

func sshdRefuses(s sshd.Server, err error) Finding {
	return finding.New(finding.SSHDRefuses, s.String(), err.Error(),
		"fix "+s.ConfigFile()+"; to see what is wrong: "+s.String()+" -t")
}

// verifyGrantOnly compares sshd's settings for a grant-only account with our keywords. UsePAM holds for the whole
// server and is reported once.
func (p checker) verifyGrantOnly(s sshd.Server, account string, c sshd.Connection, have sshd.Settings) []Finding {
	var found []Finding
	for _, want := range p.GrantOnlySettings() {
		if got := have.Get(want.Keyword); !sshd.SameValue(got, want.Value) {
			found = append(found, finding.NewAbout(aboutKeyword(want.Keyword), finding.SSHDOverruled,
				s.String()+" "+want.Keyword+" "+account,
				fmt.Sprintf("%s: %s for %s is %q, not %q", s, want.Keyword, account, got, want.Value),
				"find the setting that overrides "+configfiles.SSHDDropIn+": "+s.SettingsCommand(account, c)))
		}
	}
	return append(found, verifyUsesPAM(s, have)...)
}

func verifyUsesPAM(s sshd.Server, have sshd.Settings) (found []Finding) {
	if have.Get("UsePAM") != "yes" {
		found = append(found, finding.New(finding.SSHDWithoutPAM, s.String(),
			s.String()+": UsePAM is off, so sessions would not end when their grant expires",
			"set UsePAM yes in "+s.ConfigFile()+", and remove UsePAM from sshd's command line"))
	}
	if service := have.Get("PAMServiceName"); service != "" && service != "sshd" { // since OpenSSH 9.8
		found = append(found, finding.New(finding.SSHDWithoutPAM, s.String(),
			s.String()+": PAMServiceName is "+service+", not sshd, so sessions would not end when their grant expires",
			"remove PAMServiceName from "+s.ConfigFile()+" and from sshd's command line"))
	}
	return found
}

// principalKeywords make sshd ask the agent which principal a certificate needs.
var principalKeywords = []string{"authorizedprincipalscommand", "authorizedprincipalscommanduser",
	"authorizedprincipalsfile"}

// aboutKeyword returns the subject of a finding about a keyword.
func aboutKeyword(keyword string) finding.Subject {
	if slices.Contains(principalKeywords, strings.ToLower(keyword)) {
		return finding.AboutPrincipals
	}
	return ""
}

// verifyFirst checks that no Match block before our drop-in has another value for our keywords. `sshd -T` would not
// show it, because it answers for one connection only.
func (p checker) verifyFirst(config string, all sshd.Config) []Finding {
	settings := p.AccountSettings()
	if len(settings) == 0 {
		return nil
	}
	if !all.IncludesOurs() {
		return []Finding{finding.New(finding.SSHDNotIncluded, config, config+" does not include "+configfiles.SSHDDropIn,
			"make this the first line of "+config+": Include /etc/ssh/sshd_config.d/*.conf")}
	}
	ours := map[string]string{}
	for _, s := range slices.Backward(settings) {
		ours[strings.ToLower(s.Keyword)] = s.Value
	}
	var found []Finding
	for _, d := range all {
		switch want, cares := ours[d.Keyword]; {
		case d.File == configfiles.SSHDDropIn && d.Match != "" && !strings.EqualFold(d.Match, "all"):
			return append(found, finding.New(finding.SSHDIncludedForSome, config,
				config+" includes "+configfiles.SSHDDropIn+" for some connections only",
				"move its Include line before the first Match"))
		case d.File == configfiles.SSHDDropIn:
			return found
		case cares && d.Match != "" && !sshd.SameValue(d.Value, want):
			what := fmt.Sprintf("%s: %s %s, in Match %s, is read before %s and overrules it",
				d.Where(), d.Keyword, d.Value, d.Match, configfiles.SSHDDropIn)
			where := d.File + " Match " + d.Match + " " + d.Keyword // no line number, so that host.yaml can accept it
			found = append(found, finding.NewAbout(aboutKeyword(d.Keyword), finding.SSHDMatchBeforeOurs, where, what,
				"remove the line from "+d.File+", or move that Match block after "+configfiles.SSHDDropIn))
		}
	}
	return found
}

// verifyCA checks that only our drop-in trusts our CA's key, whichever file has it. Elsewhere sshd accepts its
// certificates without asking the agent.
func (p checker) verifyCA(all sshd.Config) []Finding {
	var found []Finding
	for _, d := range all {
		if d.Keyword == "trustedusercakeys" && d.File != configfiles.SSHDDropIn && p.hasOurCA(d.Value) {
			found = append(found, finding.New(finding.SSHDCAElsewhere, d.Where(),
				d.Where()+": TrustedUserCAKeys "+d.Value+" lets certificates from the pim-ssh CA log in to accounts "+
					"that no role gives on this host",
				"remove the line from "+d.File+", or remove the pim-ssh CA key from "+d.Value))
		}
	}
	return found
}

// hasOurCA is false for a special file, which checkSpecialFiles reports.
func (p checker) hasOurCA(file string) bool {
	text, err := system.ReadRegular(file)
	if err != nil {
		return file == configfiles.CAFile // sshd accepts no key from a file that it cannot read
	}
	for _, key := range p.CAs {
		if fields := strings.Fields(string(key)); len(fields) > 1 && strings.Contains(string(text), fields[1]) {
			return true
		}
	}
	return file == configfiles.CAFile
}
