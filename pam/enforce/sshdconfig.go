package enforce

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// sshdConfig is sshd's default configuration file.
const sshdConfig = "/etc/ssh/sshd_config"

// directive is one line of an sshd configuration.
type directive struct {
	file    string
	line    int
	keyword string // in lower case, by the name in the output of sshd -T
	value   string
	match   string // the criteria of the surrounding Match; "" outside
}

func (d directive) where() string { return d.file + " line " + strconv.Itoa(d.line) }

// acceptedAs is the text that accepts a setting in host.yaml. It does not change if lines are added above.
func (d directive) acceptedAs() string { return d.file + " Match " + d.match + " " + d.keyword }

// keywordAliases are older names of keywords that sshd still accepts.
var keywordAliases = map[string]string{
	"challengeresponseauthentication": "kbdinteractiveauthentication",
	"skeyauthentication":              "kbdinteractiveauthentication",
	"dsaauthentication":               "pubkeyauthentication",
}

// maxIncludes is how many levels of Include sshd follows.
const maxIncludes = 16

// directives reads a configuration in sshd's order. A value in a matching Match block overrides one outside, and the
// first of several counts.
func directives(file string) ([]directive, error) { return include(file, "", 0) }

func include(file, match string, depth int) ([]directive, error) {
	if depth > maxIncludes {
		return nil, errors.New(file + ": included too deep")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var out []directive
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		d := parseDirective(line)
		d.file, d.line = file, number
		switch d.keyword {
		case "":
		case "match":
			match = d.value
		case "include":
			inner, err := includeAll(d.value, match, depth+1)
			if err != nil {
				return nil, err
			}
			out = append(out, inner...)
		default:
			d.match = match
			out = append(out, d)
		}
	}
	return out, nil
}

func includeAll(patterns, match string, depth int) ([]directive, error) {
	var out []directive
	for _, pattern := range strings.Fields(patterns) {
		pattern = strings.Trim(pattern, `"`)
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join("/etc/ssh", pattern)
		}
		files, err := glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("include %s: %w", pattern, err)
		}
		for _, file := range files {
			inner, err := include(file, match, depth)
			if err != nil {
				return nil, err
			}
			out = append(out, inner...)
		}
	}
	return out, nil
}

// glob works like glob(3) in sshd: only a pattern that begins with a dot matches such a name. An editor's lock,
// .#x.conf, is a link to nothing.
func glob(pattern string) ([]string, error) {
	files, err := filepath.Glob(pattern)
	return slices.DeleteFunc(files, func(file string) bool {
		for dir, part := file, pattern; dir != "/" && dir != "."; dir, part = filepath.Dir(dir), filepath.Dir(part) {
			if strings.HasPrefix(filepath.Base(dir), ".") && !strings.HasPrefix(filepath.Base(part), ".") {
				return true
			}
		}
		return false
	}), err
}

// parseDirective reads `Keyword value`, `Keyword=value` and `"Keyword" value`. A comment has no keyword.
func parseDirective(line string) directive {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return directive{}
	}
	end := strings.IndexAny(line, " \t=")
	if end < 0 {
		end = len(line)
	}
	keyword := strings.ToLower(strings.Trim(line[:end], `"`))
	if now, old := keywordAliases[keyword]; old {
		keyword = now
	}
	value, _, _ := strings.Cut(strings.TrimLeft(line[end:], " \t="), " #")
	return directive{keyword: keyword, value: strings.Trim(strings.TrimSpace(value), `"`)}
}

// includesOurs reports whether an sshd reads our drop-in.
func includesOurs(all []directive) bool {
	return slices.ContainsFunc(all, func(d directive) bool { return d.file == sshdDropIn })
}

// principalKeywords make sshd ask the agent which principal a certificate needs.
var principalKeywords = []string{"authorizedprincipalscommand", "authorizedprincipalscommanduser",
	"authorizedprincipalsfile"}

// aboutKeyword returns the subject for MeaningOf of a finding about a keyword.
func aboutKeyword(keyword string) string {
	if slices.Contains(principalKeywords, strings.ToLower(keyword)) {
		return aboutPrincipals
	}
	return ""
}

// verifyFirst checks that no Match block before our drop-in has another value for our keywords. `sshd -T` would not
// show it, because it answers for one connection only.
func (p Plan) verifyFirst(config string, all []directive) []*Problem {
	if len(p.GrantOnly) == 0 {
		return nil
	}
	if !includesOurs(all) {
		return []*Problem{finding("sshd_not_included", config, config+" does not include "+sshdDropIn,
			"make this the first line of "+config+": Include /etc/ssh/sshd_config.d/*.conf")}
	}
	ours := map[string]string{}
	for _, kv := range p.keywords() {
		ours[strings.ToLower(kv[0])] = kv[1]
	}
	var found []*Problem
	for _, d := range all {
		switch want, cares := ours[d.keyword]; {
		case d.file == sshdDropIn && d.match != "" && !strings.EqualFold(d.match, "all"):
			return append(found, finding("sshd_included_for_some", config, config+" includes "+sshdDropIn+
				" for some connections only", "move its Include line before the first Match"))
		case d.file == sshdDropIn:
			return found
		case cares && d.match != "" && !sameValue(strings.ToLower(d.value), strings.ToLower(want)):
			what := fmt.Sprintf("%s: %s %s, in Match %s, is read before %s and overrules it",
				d.where(), d.keyword, d.value, d.match, sshdDropIn)
			found = append(found, findingAbout(aboutKeyword(d.keyword), "sshd_match_before_ours", d.acceptedAs(), what,
				"take the line out of "+d.file+", or move that Match behind "+sshdDropIn))
		}
	}
	return found
}

// sharesCAFile reports whether our CA file is trusted outside of our drop-in.
func sharesCAFile(all []directive) bool {
	return slices.ContainsFunc(all, func(d directive) bool {
		return d.keyword == "trustedusercakeys" && d.file != sshdDropIn && d.value == caFile
	})
}

// verifyCA checks that only our drop-in trusts our CA's key, whichever file has it. Elsewhere sshd accepts its
// certificates without asking the agent.
func (p Plan) verifyCA(all []directive) []*Problem {
	var found []*Problem
	for _, d := range all {
		if d.keyword == "trustedusercakeys" && d.file != sshdDropIn && p.hasOurCA(d.value) {
			found = append(found, finding("sshd_ca_elsewhere", d.where(), d.where()+": TrustedUserCAKeys "+d.value+
				" lets certificates of our CA into accounts that no role reaches here",
				"take the line out of "+d.file+", or our key out of "+d.value))
		}
	}
	return found
}

func (p Plan) hasOurCA(file string) bool {
	text, err := os.ReadFile(file)
	if err != nil {
		return file == caFile // sshd accepts no key from a file that it cannot read
	}
	for _, key := range p.CAs {
		if fields := strings.Fields(string(key)); len(fields) > 1 && strings.Contains(string(text), fields[1]) {
			return true
		}
	}
	return file == caFile
}
