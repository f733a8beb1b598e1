package sudoersfile

import (
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"pim-ssh/pam/sudoers"
)

// token returns a pattern that matches only at the start of a text.
func token(pattern string) *regexp.Regexp { return regexp.MustCompile(`\A(?:` + pattern + `)`) }

const (
	continuation = `\\[ \t]*\r?\n`
	plainWord    = `(?:[^#>!=:,() \t\r\n\\"]|\\[^\t\r\n])+`
	quoted       = `"(?:[^"\\\r\n]|` + continuation + `|\\.)+"`
)

var (
	blanks        = token(`(?:[ \t]|` + continuation + `)+`)
	lineEnd       = token(`(?:#(?:[^0-9\n-][^\n]*|-(?:[^0-9\n][^\n]*)?)?)?\r?(?:\n|\z)`)
	restOfLine    = token(`(?:` + continuation + `|\\.?|#-?[0-9]|[^#\\\n])*[^\n]*\n?`)
	nameWord      = token(quoted + `|(?:%:?)?#-?[0-9]+|(?:%:)?` + plainWord)
	addressWord   = token(`[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*(?:/[0-9A-Fa-f:.]+)?`)
	aliasWord     = token(`[A-Z][A-Z0-9_]*\b`)
	programWord   = token(`/(?:\\[,:= \t#]|[^,:=\\ \t\r\n#])+|\^(?:[^#\r\n$]|\\[#$])*\$|sudoedit\b|list\b`)
	regexArgument = token(`\^(?:[^#\\\r\n$]|` + continuation + `|\\.)*\$`)
	argument      = token(`(?:\\[*?\[\]!^:\\,=#]|\\[ \t]+[^ \t\r\n\\]|[^#\\:, \t\r\n])+`)
	digestWord    = token(`(sha224|sha256|sha384|sha512)[ \t]*:[ \t]*([A-Za-z0-9+/=]{38,128})`)

	inQuotes = regexp.MustCompile(continuation + `[ \t]*|\\"`)
	inWord   = regexp.MustCompile(`\\x[0-9a-fA-F]{2}|\\.`)
	// The escapes to resolve in a program's path. An escaped space stays escaped, or it would look like the start of an
	// argument.
	inProgram  = regexp.MustCompile(`\\([,:=#])`)
	inArgument = regexp.MustCompile(`\\([,:=#\\ \t])`)
)

// unquote removes a word's quotes and resolves its escapes.
func unquote(word string) string {
	if strings.HasPrefix(word, `"`) {
		return inQuotes.ReplaceAllStringFunc(word[1:len(word)-1], func(escape string) string {
			return strings.Trim(escape, "\\ \t\r\n")
		})
	}
	return inWord.ReplaceAllStringFunc(word, func(escape string) string {
		if code, err := strconv.ParseUint(escape[min(2, len(escape)):], 16, 8); err == nil {
			return string([]byte{byte(code)})
		}
		return escape[1:]
	})
}

// item reads one member of a list.
func (p *parser) item(kind listKind) sudoers.Item {
	item := sudoers.Item{}
	for kind == commands && p.digest(item) {
	}

	not := false
	for p.takes("!") {
		not = !not
	}
	if kind == commands {
		p.command(item)
	} else {
		p.name(item, kind)
	}
	if not {
		item["negated"] = true
	}
	return item
}

func (p *parser) digest(into sudoers.Item) bool {
	found := p.take(digestWord)
	if found != nil {
		into[found[1]] = found[2]
		p.takes(",")
	}
	return found != nil
}

func (p *parser) name(into sudoers.Item, kind listKind) {
	if kind == hosts {
		if found := p.take(addressWord); found != nil {
			into["networkaddr"] = found[0]
			return
		}
	}

	word := p.need(nameWord, "a name")[0]
	name := unquote(word)
	_, number, _ := strings.Cut(name, "#")
	id, notID := strconv.ParseInt(number, 10, 64)
	address, _, _ := strings.Cut(name, "/")
	_, notAddress := netip.ParseAddr(address)

	switch {
	case name == "%" || name == "+" || (kind == hosts && strings.HasPrefix(name, "%")):
		p.fail("a name")
	case word != "ALL" && word != "" && aliasWord.FindString(word) == word:
		into[string(kind)] = name
	case name == "ALL" && word != name:
		into[plainName(kind)] = word // a quoted "ALL" is an ordinary name
	case strings.HasPrefix(name, "+"):
		into["netgroup"] = name[1:]
	case kind == hosts && notAddress == nil:
		into["networkaddr"] = name
	case kind == hosts:
		into["hostname"] = name
	case strings.HasPrefix(name, "%:"):
		into["nonunixgroup"] = name[2:]
	case strings.HasPrefix(name, "%#") && notID == nil:
		into["usergid"] = float64(id)
	case strings.HasPrefix(name, "%"):
		into["usergroup"] = name[1:]
	case strings.HasPrefix(name, "#") && notID == nil:
		into["userid"] = float64(id)
	default:
		into["username"] = name
	}
}

func (p *parser) command(into sudoers.Item) {
	if found := p.take(aliasWord); found != nil {
		if found[0] == "ALL" {
			into["command"] = "ALL"
		} else {
			into[string(commands)] = found[0]
		}
		return
	}
	command := inProgram.ReplaceAllString(p.need(programWord, "a command")[0], "$1")
	if !p.inBinding && !strings.HasSuffix(command, "/") {
		command += p.arguments()
	}
	into["command"] = command
}

// arguments parses a command's arguments, and returns them with a space before each.
func (p *parser) arguments() string {
	if found := p.take(regexArgument); found != nil {
		return " " + found[0]
	}
	var all strings.Builder
	for found := p.take(argument); found != nil; found = p.take(argument) {
		if found[0] == "=" || (all.Len() == 0 && found[0][0] == '^') {
			p.fail("an argument")
		}
		all.WriteString(" " + inArgument.ReplaceAllString(found[0], "$1"))
	}
	return all.String()
}
