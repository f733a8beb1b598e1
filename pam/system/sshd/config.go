package sshd

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
)

// Directive is one line of an sshd configuration.
type Directive struct {
	File    string
	Line    int
	Keyword string // in lower case, and spelled as in the output of sshd -T
	Value   string
	Match   string // the criteria of the surrounding Match; "" outside
	Outer   string // the criteria of the Match blocks that include the file, one on each line, without "all"
}

// Where returns the file and number of the line.
func (d Directive) Where() string { return d.File + " line " + strconv.Itoa(d.Line) }

// keywordAliases are older names of keywords that sshd still accepts.
var keywordAliases = map[string]string{
	"challengeresponseauthentication": "kbdinteractiveauthentication",
	"skeyauthentication":              "kbdinteractiveauthentication",
	"dsaauthentication":               "pubkeyauthentication",
}

// maxIncludes is how many levels of Include sshd follows.
const maxIncludes = 16

// Config is the lines of a configuration, with those of the files that it includes.
type Config []Directive

// ReadConfig returns the directives of an sshd configuration and its includes, in the order in which sshd reads them.
// The order matters because sshd uses the first value for a keyword, except that a Match block that applies overrides a
// global value.
func ReadConfig(file string) (Config, error) { return include(file, "", "", 0) }

func include(file, outer, match string, depth int) ([]Directive, error) {
	if depth > maxIncludes {
		return nil, errors.New(file + ": Include is nested too deeply")
	}
	text, err := system.ReadRegular(file)
	if err != nil {
		return nil, err
	}

	var out []Directive
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		d := parseDirective(line)
		d.File = file
		d.Line = number
		switch d.Keyword {
		case "":
		case "match":
			match = d.Value
		case "include":
			inner, err := includeAll(d.Value, outer, match, depth+1)
			if err != nil {
				return nil, err
			}
			out = append(out, inner...)
		default:
			d.Match = match
			d.Outer = outer
			out = append(out, d)
		}
	}
	return out, nil
}

func includeAll(patterns, outer, match string, depth int) ([]Directive, error) {
	if match != "" && !strings.EqualFold(match, "all") {
		outer += match + "\n"
	}
	var out []Directive
	for _, pattern := range strings.Fields(patterns) {
		pattern = strings.Trim(pattern, `"`)
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join("/etc/ssh", pattern)
		}
		files, err := Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("include %s: %w", pattern, err)
		}

		for _, file := range files {
			inner, err := include(file, outer, match, depth)
			if err != nil {
				return nil, err
			}
			out = append(out, inner...)
		}
	}
	return out, nil
}

// Glob works like glob(3) in sshd: a name that starts with a dot matches only a pattern that does too. This skips
// editors' lock files such as .#x.conf, which are dangling symlinks.
func Glob(pattern string) ([]string, error) {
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
func parseDirective(line string) Directive {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return Directive{}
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
	return Directive{Keyword: keyword, Value: strings.Trim(strings.TrimSpace(value), `"`)}
}

// IncludesOurs reports whether an sshd reads our drop-in.
func (all Config) IncludesOurs() bool {
	return slices.ContainsFunc(all, func(d Directive) bool { return d.File == configfiles.SSHDDropIn })
}

// SharesCAFile reports whether an sshd configuration file other than pim-ssh's own drop-in also lists our CA file in
// TrustedUserCAKeys.
func (all Config) SharesCAFile() bool {
	return slices.ContainsFunc(all, func(d Directive) bool {
		return d.Keyword == "trustedusercakeys" && d.File != configfiles.SSHDDropIn && d.Value == configfiles.CAFile
	})
}
