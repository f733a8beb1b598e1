package selinux

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// statement is a node of a parsed CIL file: either a single word, or a parenthesized list, whose word is "(".
type statement struct {
	word string
	list []statement
}

var (
	comment = regexp.MustCompile(`(?m);.*$`)
	token   = regexp.MustCompile(`"[^"]*"|[()]|[^\s()]+`)
)

// parse reads statements up to the parenthesis that closes their list. It returns them, and the remaining tokens.
func parse(tokens []string) (list []statement, rest []string) {
	for len(tokens) > 0 && tokens[0] != ")" {
		next := statement{word: tokens[0]}
		tokens = tokens[1:]
		if next.word == "(" {
			next.list, tokens = parse(tokens)
		}
		list = append(list, next)
	}
	return list, tokens[min(1, len(tokens)):]
}

func (s statement) words() []string {
	if s.word != "(" {
		return []string{s.word}
	}
	var words []string
	for _, inner := range s.list {
		words = append(words, inner.words()...)
	}
	return words
}

// collect adds to needs[block] the names and permissions (as CLASS:PERMISSION) that the statements require from the
// system's policy. Each nested optional block gets its own entry, which includes the needs of the enclosing block.
func collect(needs map[string][]string, block string, statements []statement) {
	var optionals []statement
	for _, s := range statements {
		words := s.words()
		switch words[0] {
		case "optional":
			optionals = append(optionals, s)
		case "macro":
			collect(needs, block, s.list[3:])
		case "allow", "dontaudit":
			needs[block] = append(needs[block], words[1:3]...)
			for _, permission := range words[4:] {
				needs[block] = append(needs[block], words[3]+":"+permission)
			}
		case "filecon":
			needs[block] = append(needs[block], words[3:]...)
		default:
			needs[block] = append(needs[block], words[1:]...)
		}
	}
	needs[block] = slices.DeleteFunc(needs[block], func(name string) bool {
		// Drop our own types, quoted file names and the macro parameter t, which the policy need not define.
		return strings.HasPrefix(name, "pim_ssh_") || name[0] == '"' || name == "t"
	})
	for _, s := range optionals {
		needs[s.list[1].word] = slices.Clone(needs[block])
		collect(needs, s.list[1].word, s.list[2:])
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A name that a policy lacks fails the whole module, or silently turns off an optional block.
func TestSELinuxModuleUsesOnlyNamesDefinedInFedoraPolicy(t *testing.T) {
	statements, _ := parse(token.FindAllString(comment.ReplaceAllString(read(t, "pim-ssh.cil"), ""), -1))
	needs := map[string][]string{}
	collect(needs, "module", statements)
	policiesWith := map[string][]string{}
	for line := range strings.Lines(read(t, "testdata/fedora.txt")) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
			policiesWith[fields[0]] = fields[1:]
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(needs))...)))) {
		if _, known := policiesWith[name]; !known {
			t.Errorf("look %s up in Fedora's policy, and add it to testdata/fedora.txt", name)
		}
	}
	for policy, want := range map[string][]string{
		"c9s":   {"module", "pim_ssh_fedora", "pim_ssh_screen_fedora"},
		"c10s":  {"module", "pim_ssh_fedora", "pim_ssh_screen_fedora"},
		"later": {"module", "pim_ssh_custodians_shell", "pim_ssh_fedora", "pim_ssh_screen_fedora", "pim_ssh_sshd_session"},
	} {
		active := slices.DeleteFunc(slices.Sorted(maps.Keys(needs)), func(block string) bool {
			return slices.ContainsFunc(needs[block], func(name string) bool { return !slices.Contains(policiesWith[name], policy) })
		})
		if diff := cmp.Diff(want, active); diff != "" {
			t.Errorf("blocks that count in %s (-want +got):\n%s", policy, diff)
		}
	}
}
