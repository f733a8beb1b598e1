package sshdcheck

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
)

// verifyAccounts checks the grant-only accounts for each kind of connection. It reports each account and keyword once.
func (h Host) verifyAccounts(ctx context.Context, s sshd.Server, all sshd.Config) []finding.Finding {
	var found []finding.Finding
	from := all.Connections()
	for _, a := range h.accountsToCheck(all) {
		for _, c := range from {
			have, err := s.Settings(ctx, string(a), c)
			if err != nil {
				return append(finding.Distinct(found), sshdRefuses(s, err))
			}
			found = append(found, h.verifyGrantOnly(s, string(a), c, have)...)
		}
	}
	return finding.Distinct(found)
}

// accountsToCheck returns the grant-only accounts whose sshd settings must be queried. Normally all of them have the
// same settings, so it returns just one. It returns all if our drop-in was changed, or if another Match block depends
// on the user.
func (h Host) accountsToCheck(all sshd.Config) []statement.Account {
	text, err := os.ReadFile(configfiles.SSHDDropIn)
	if err != nil || string(text) != h.SSHD() || all.MatchesByUser() {
		return h.GrantOnly
	}
	return h.GrantOnly[:min(1, len(h.GrantOnly))]
}

// verifyGrantOnly compares sshd's effective settings for a grant-only account with those in our drop-in. UsePAM applies
// to the whole server, so it is reported once.
func (h Host) verifyGrantOnly(s sshd.Server, account string, c sshd.Connection, have sshd.Settings) []finding.Finding {
	var found []finding.Finding
	for _, want := range h.GrantOnlySettings() {
		if got := have.Get(want.Keyword); !sshd.SameValue(got, want.Value) {
			found = append(found, finding.NewAbout(aboutKeyword(want.Keyword), finding.SSHDOverruled,
				s.String()+" "+want.Keyword+" "+account,
				fmt.Sprintf("%s: %s for %s is %q, not %q", s, want.Keyword, account, got, want.Value),
				"find the setting that overrides "+configfiles.SSHDDropIn+": "+s.SettingsCommand(account, c)))
		}
	}
	return append(found, verifyUsesPAM(s, have)...)
}

func verifyUsesPAM(s sshd.Server, have sshd.Settings) (found []finding.Finding) {
	if have.Get("UsePAM") != "yes" {
		found = append(found, finding.New(finding.SSHDWithoutPAM, s.String(),
			s.String()+": UsePAM is off, so sessions would not end when their grant expires",
			"set UsePAM yes in "+s.ConfigFile()+", and remove UsePAM from the files that it includes and from sshd's command line"))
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

// aboutKeyword classifies an sshd_config keyword that has the wrong value. It returns finding.AboutPrincipals if the
// keyword is needed for sshd to ask the agent, and "" otherwise.
func aboutKeyword(keyword string) finding.Subject {
	if slices.Contains(principalKeywords, strings.ToLower(keyword)) {
		return finding.AboutPrincipals
	}
	return ""
}

// verifyFirst checks that no Match block ahead of our configuration file sets one of our keywords to a different value,
// which sshd would then use instead of ours. `sshd -T` could miss such a block, because it shows the settings for only
// one connection.
func (h Host) verifyFirst(config string, all sshd.Config) []finding.Finding {
	settings := h.AccountSettings()
	if len(settings) == 0 {
		return nil
	}
	if !all.IncludesOurs() {
		return []finding.Finding{finding.New(finding.SSHDNotIncluded, config, config+" does not include "+configfiles.SSHDDropIn,
			"to require grants there, which stops today's keys and passwords for roles' accounts, "+
				"make this the first line of "+config+": Include /etc/ssh/sshd_config.d/*.conf")}
	}

	ours := map[string]string{}
	for _, s := range slices.Backward(settings) {
		ours[strings.ToLower(s.Keyword)] = s.Value
	}

	var found []finding.Finding
	for _, d := range all {
		switch want, cares := ours[d.Keyword]; {
		case d.File == configfiles.SSHDDropIn && d.Outer != "":
			return append(found, finding.New(finding.SSHDIncludedForSome, config,
				config+" includes "+configfiles.SSHDDropIn+" for some connections only",
				"move its Include line before the first Match"))
		case d.File == configfiles.SSHDDropIn:
			return found
		case cares && d.Match != "" && !sshd.SameValue(d.Value, want):
			what := fmt.Sprintf("%s: %s %s, in Match %s, is read before %s and overrules it",
				d.Where(), d.Keyword, d.Value, d.Match, configfiles.SSHDDropIn)
			// Leave out the line number. host.yaml accepts a finding by this text, which must stay the same when lines
			// move.
			where := d.File + " Match " + d.Match + " " + d.Keyword
			found = append(found, finding.NewAbout(aboutKeyword(d.Keyword), finding.SSHDMatchBeforeOurs, where, what,
				"remove the line from "+d.File+", or move that Match block after "+configfiles.SSHDDropIn))
		}
	}
	return found
}
