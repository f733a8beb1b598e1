package enforce

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"os"
	"slices"
	"strings"
	"unicode"

	"pim-ssh/broker/statement"
)

// readSSHDConfigs reads the configuration of every sshd. It returns those that must also be asked with sshd -T: the
// ones that read our drop-in. lent is true if one of them trusts our CA file for other accounts.
func (p Plan) readSSHDConfigs(ctx context.Context) (worth []sshd, lent bool, found []*Problem) {
	servers, found := sshds(ctx)
	for _, s := range servers {
		all, err := directives(s.config())
		if err != nil {
			found = append(found, finding("sshd_unread", s.String(), s.String()+": "+err.Error(),
				"stop that sshd, or repair "+s.config()))
			continue
		}
		lent = lent || sharesCAFile(all)
		found = append(found, p.verifyCA(all)...)
		found = append(found, p.verifyFirst(s.config(), all)...)
		if len(p.GrantOnly) == 0 || includesOurs(all) {
			worth = append(worth, s)
		}
	}
	return worth, lent, found
}

// verifySSHDAnswers asks each sshd for its settings by account: grant-only accounts must open only with our
// certificates, and no other account may accept our CA.
func (p Plan) verifySSHDAnswers(ctx context.Context, servers []sshd, passwd string) []*Problem {
	var found []*Problem
	for _, s := range servers {
		all, err := directives(s.config())
		if err != nil {
			found = append(found, unread(s.config(), err)...)
			continue
		}
		found = append(found, p.verifyAccounts(ctx, s, all)...)
		others := p.otherAccounts(passwd)
		if !matchesByUser(all) {
			others = others[:min(1, len(others))]
		}
		found = append(found, p.verifyOthers(ctx, s, others, matchedConnections(all))...)
	}
	return found
}

// verifyAccounts checks the grant-only accounts for each kind of connection. It reports each account and keyword once.
func (p Plan) verifyAccounts(ctx context.Context, s sshd, all []directive) []*Problem {
	var found []*Problem
	reported := map[string]bool{}
	from := connections(all)
	for _, a := range p.accountsToCheck(all) {
		for _, c := range from {
			have, err := s.effective(ctx, string(a), c)
			if err != nil {
				return append(found, s.refuses(err))
			}
			found = append(found, slices.DeleteFunc(p.verifyGrantOnly(s, string(a), c, have), func(p *Problem) bool {
				again := reported[p.ID+p.Where]
				reported[p.ID+p.Where] = true
				return again
			})...)
		}
	}
	return found
}

// accountsToCheck returns the grant-only accounts for which sshd may have different settings. One is enough if our own
// Match names all of them and no other Match depends on the user.
func (p Plan) accountsToCheck(all []directive) []statement.Account {
	text, err := os.ReadFile(sshdDropIn)
	if err != nil || string(text) != p.SSHD() || matchesByUser(all) {
		return p.GrantOnly
	}
	return p.GrantOnly[:min(1, len(p.GrantOnly))]
}

// verifyOthers checks the other accounts, for a local connection and for those that a Match depends on.
func (p Plan) verifyOthers(ctx context.Context, s sshd, others []string, from []connection) []*Problem {
	var found []*Problem
	for _, name := range others {
		for _, c := range append([]connection{localConnection}, from...) {
			have, err := s.effective(ctx, name, c)
			if err != nil {
				return append(found, s.refuses(err))
			}
			if p.hasOurCA(have["trustedusercakeys"]) {
				found = append(found, finding("sshd_ca_for_others", s.String()+" "+name, s.String()+": "+name+
					" accepts our CA but no role reaches it here", "find what overrules "+sshdDropIn+": "+
					s.commandLine(name, c)))
				break
			}
		}
	}
	return found
}

func (s sshd) refuses(err error) *Problem {
	return finding("sshd_refuses", s.String(), err.Error(), "repair "+s.config()+"; to see what is wrong: "+s.String()+
		" -t")
}

// verifyGrantOnly compares sshd's settings for a grant-only account with our keywords. UsePAM holds for the whole
// server and is reported once.
func (p Plan) verifyGrantOnly(s sshd, account string, c connection, have map[string]string) []*Problem {
	var found []*Problem
	for _, kv := range p.keywords() {
		want := strings.ToLower(kv[1])
		if got := strings.ToLower(have[strings.ToLower(kv[0])]); !sameValue(got, want) {
			found = append(found, findingAbout(aboutKeyword(kv[0]), "sshd_overruled", s.String()+" "+kv[0]+" "+account,
				fmt.Sprintf("%s: %s for %s is %q, not %q", s, kv[0], account, got, kv[1]),
				"find what overrules "+sshdDropIn+": "+s.commandLine(account, c)))
		}
	}
	if have["usepam"] != "yes" {
		found = append(found, finding("sshd_without_pam", s.String(), s.String()+
			": UsePAM is off: windows could not be enforced", "write UsePAM yes into "+s.config()+
			", and take it off its command line"))
	}
	if service := have["pamservicename"]; service != "" && service != "sshd" { // since OpenSSH 9.8
		found = append(found, finding("sshd_without_pam", s.String(), s.String()+": PAMServiceName is "+service+
			", whose stack is not ours: windows could not be enforced", "take PAMServiceName out of "+s.config()+
			", and off its command line"))
	}
	return found
}

// sameValue compares values as sshd -T prints them: prohibit-password as without-password, and a file that is not set
// as none.
func sameValue(got, want string) bool {
	if want == "prohibit-password" {
		return got == "without-password" || got == want
	}
	return got == want || want == "none" && got == ""
}

// effective returns sshd's settings for one account and connection, by keyword in lower case. Of a repeated keyword it
// returns the first value, and of listKeywords all values, one a line.
func (s sshd) effective(ctx context.Context, account string, c connection) (map[string]string, error) {
	out, err := run(ctx, "sshd", append([]string{"-T", "-C", c.criteria(account)}, s.args...)...)
	if err != nil {
		return nil, err
	}
	have := map[string]string{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		key = strings.ToLower(key)
		if before, seen := have[key]; !seen {
			have[key] = value
		} else if slices.Contains(listKeywords, key) {
			have[key] = before + "\n" + value
		}
	}
	return have, nil
}

// commandLine returns the command that shows the same settings.
func (s sshd) commandLine(account string, c connection) string {
	return s.String() + " -T -C " + c.criteria(account)
}

// connection has the criteria of a connection that a Match can test.
type connection struct{ host, addr, laddr, lport string }

func (c connection) criteria(account string) string {
	return "user=" + account + ",host=" + c.host + ",addr=" + c.addr + ",laddr=" + c.laddr + ",lport=" + c.lport
}

// localConnection and remoteConnections are always checked.
var (
	localConnection   = connection{"localhost", "127.0.0.1", "127.0.0.1", "22"}
	remoteConnections = []connection{{"far.example", "203.0.113.7", "192.0.2.1", "22"},
		{"near.example", "10.1.2.3", "10.1.2.1", "22"}, {"six.example", "2001:db8::7", "2001:db8::1", "22"}}
)

// connections returns the connections to check. Only the local one is needed if no Match depends on the connection.
// Otherwise it adds remote ones and one for each Match.
func connections(all []directive) []connection {
	from := matchedConnections(all)
	if len(from) > 0 {
		from = slices.Concat(remoteConnections, from)
	}
	return append([]connection{localConnection}, from...)
}

// matchedConnections returns a connection for each Match that depends on it.
func matchedConnections(all []directive) []connection {
	var from []connection
	for _, d := range all {
		if c, differs := localConnection.matching(d.match); differs && !slices.Contains(from, c) {
			from = append(from, c)
		}
	}
	return from
}

// matching returns the connection changed to fit the criteria of a Match, as far as they concern connections.
func (c connection) matching(match string) (_ connection, differs bool) {
	for criterion, patterns := range criteria(match) {
		pattern, _, _ := strings.Cut(patterns, ",")
		example := strings.NewReplacer("*", "1", "?", "1", "!", "").Replace(pattern)
		switch criterion {
		case "address":
			c.addr, differs = addressIn(example), true
		case "localaddress":
			c.laddr, differs = addressIn(example), true
		case "host":
			c.host, differs = example, true
		case "localport":
			c.lport, differs = example, true
		}
	}
	return c, differs
}

// matchesByUser reports whether settings may differ between other accounts. If not, one of them is enough to check. An
// unknown criterion may depend on the user.
func matchesByUser(all []directive) bool {
	return slices.ContainsFunc(all, func(d directive) bool {
		for criterion := range criteria(d.match) {
			if d.file != sshdDropIn && !slices.Contains([]string{"all", "address", "localaddress", "host", "localport",
				"rdomain"}, criterion) {
				return true
			}
		}
		return false
	})
}

// criteria returns the criteria of a Match in lower case with their patterns, for `User a,b` and `User=a,b`.
func criteria(match string) iter.Seq2[string, string] {
	return func(yield func(criterion, patterns string) bool) {
		words := strings.FieldsFunc(match, func(r rune) bool { return unicode.IsSpace(r) || r == '=' })
		for len(words) > 0 {
			criterion, patterns := strings.ToLower(words[0]), ""
			words = words[1:]
			if criterion != "all" && criterion != "invalid-user" && len(words) > 0 {
				patterns, words = strings.Trim(words[0], `"`), words[1:]
			}
			if !yield(criterion, patterns) {
				return
			}
		}
	}
}

// addressIn returns an address in a network, or one that begins like a part of an IPv4 address. It returns any other
// pattern unchanged.
func addressIn(pattern string) string {
	if network, err := netip.ParsePrefix(pattern); err == nil {
		if network.IsSingleIP() {
			return network.Addr().String()
		}
		return network.Masked().Addr().Next().String()
	}
	if missing := 3 - strings.Count(pattern, "."); missing > 0 && strings.Trim(pattern, "0123456789.") == "" {
		return pattern + strings.Repeat(".1", missing)
	}
	return pattern
}
