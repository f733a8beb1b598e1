package yamlfile

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/lib/text"
)

// settings has every kind of field that broker.yaml, host.yaml and page.yaml have.
type settings struct {
	Listen string    `yaml:"listen"`
	Accept []string  `yaml:"accept"`
	Feed   []feed    `yaml:"feed"`
	Pool   *Endpoint `yaml:"pool"`
	Quota  size      `yaml:"quota"`
}

type feed struct {
	Endpoint `yaml:",inline"`
	MaxLine  int               `yaml:"max_line"`
	Events   []string          `yaml:"events"`
	Keep     bool              `yaml:"keep"`
	Mentions map[string]string `yaml:"mentions"`
}

type Endpoint struct {
	Name string `yaml:"name"`
	URL  string `yaml:"url"`
}

type size int64

func (s *size) UnmarshalText(written []byte) error {
	bytes, ok := text.ParseSize(string(written))
	if !ok {
		return errors.New("not a size")
	}
	*s = size(bytes)
	return nil
}

var allKeys = strings.Fields("listen accept feed pool quota max_line events name url")

// acceptedSettings are files with what they mean to release 0.7.0.
var acceptedSettings = map[string]struct {
	file string
	want settings
}{
	"an empty file":            {"", settings{}},
	"only comments":            {"# a\n\n# b\n", settings{}},
	"only a document header":   {"---\n", settings{}},
	"a header after comments":  {"# managed by Ansible\n---\nlisten: a\n", settings{Listen: "a"}},
	"a directive":              {"%YAML 1.2\n---\nlisten: a\n", settings{Listen: "a"}},
	"an end marker":            {"---\nlisten: a\n...\n", settings{Listen: "a"}},
	"an empty second document": {"listen: a\n---\n# nothing\n", settings{Listen: "a"}},
	"dashes in block text":     {"listen: |\n  a\n  ---\n  b\naccept: [c]\n", settings{Listen: "a\n---\nb\n", Accept: []string{"c"}}},
	"an anchor on a list": {"feed:\n- {name: a, events: &e [x, y]}\n- {name: b, events: *e}\n",
		settings{Feed: []feed{{Name: "a", Events: []string{"x", "y"}}, {Name: "b", Events: []string{"x", "y"}}}}},
	"an anchor on a number as text": {"accept: [&n 7]\nlisten: *n\n", settings{Listen: "7", Accept: []string{"7"}}},
	"a merge key": {"pool: &p {url: u}\nfeed:\n- <<: *p\n  name: b\n",
		settings{Pool: &Endpoint{URL: "u"}, Feed: []feed{{Name: "b", URL: "u"}}}},
	"tags":                           {"listen: !!str 7443\n", settings{Listen: "7443"}},
	"folded text":                    {"listen: >-\n  a\n  b\n", settings{Listen: "a b"}},
	"quoted text on two lines":       {"listen: \"a\n  b\"\n", settings{Listen: "a b"}},
	"tabs after a colon and a value": {"listen:\ta\t# b\tc\n", settings{Listen: "a"}},
	"Latin-1 in a comment":           {"# M\xfcller\nlisten: a\n", settings{Listen: "a"}},
	"odd characters in a comment":    {"# a\u00a0b\u200dc\nlisten: a\n", settings{Listen: "a"}},
	"a no-break space in quotes":     {"listen: \"a\u00a0\"\n", settings{Listen: "a\u00a0"}},
	"a byte order mark and CRLF":     {"\ufefflisten: a\r\naccept: [b]\r\n", settings{Listen: "a", Accept: []string{"b"}}},
	"UTF-16":                         {"\xff\xfel\x00i\x00s\x00t\x00e\x00n\x00:\x00 \x00a\x00", settings{Listen: "a"}},
	"a no-break space in block text": {"listen: |-\n  a\u00a0\naccept:\n- >-\n  b\u00a0\n",
		settings{Listen: "a\u00a0", Accept: []string{"b\u00a0"}}},
	"empty values": {"listen:\naccept:\npool:\n", settings{}},
	"JSON": {`{"listen": ":7443", "feed": [{"url": "https://a/b", "max_line": 9}], "quota": "2GB"}`,
		settings{Listen: ":7443", Feed: []feed{{URL: "https://a/b", MaxLine: 9}}, Quota: 2e9}},
	"control characters in a comment": {"listen: a # \x1b\u0085\u2028accept: [b]\n", settings{Listen: "a"}},
	"lines that end with CR":          {"# b\rlisten: a\r", settings{Listen: "a"}},
	"a tab after spaces":              {"pool:\n  \tname: a\n  url: b\n", settings{Pool: &Endpoint{"a", "b"}}},
	"a tab inside a value":            {"listen: a \tb\n", settings{Listen: "a b"}},
	"a value below its key":           {"accept:\n[a]\n", settings{Accept: []string{"a"}}},
	"an empty item":                   {"accept: [a, ~]\n", settings{Accept: []string{"a", ""}}},
	"a number in quotes":              {"feed: [{max_line: '9'}]\n", settings{Feed: []feed{{MaxLine: 9}}}},
	"numbers as text":                 {"accept: [0x10, 1.10, 089, True]\n", settings{Accept: []string{"16", "1.1", "089", "true"}}},
	"missing spaces": {"feed: [{events:[a], keep:true, mentions:{b:7}}]# c\n",
		settings{Feed: []feed{{Events: []string{"a"}, Keep: true, Mentions: map[string]string{"b": "7"}}}}},
}

func TestSettingsDecodeSameAsInOlderReleases(t *testing.T) {
	for what, c := range acceptedSettings {
		var got settings
		if err := Decode("a.yaml", []byte(c.file), allKeys, &got); err != nil || !cmp.Equal(got, c.want) {
			t.Errorf("%s: got %+v and %v, want %+v", what, got, err, c.want)
		}
	}
}

var refusedSettings = map[string]struct{ file, want string }{
	"a second document":         {"listen: a\n---\naccept: [b]\n", "a.yaml:2:1: a second YAML document (---) is not allowed"},
	"a third document":          {"---\nlisten: a\n---\n---\naccept: [b]\n", "a.yaml:4:1: a second YAML document"},
	"an empty first document":   {"---\n---\naccept: [b]\n", "a.yaml:2:1: a second YAML document"},
	"content after the end":     {"listen: a\n...\naccept: [b]\n", "a.yaml:2:1: the document end marker"},
	"a misspelt key":            {"listen: a\nacept: []\n", `a.yaml:2:1: unknown key "acept": did you mean "accept"?`},
	"a misspelt inline key":     {"feed:\n- nme: a\n", `a.yaml:2:3: unknown key "nme": did you mean "name"?`},
	"a misspelt merged key":     {"feed:\n- <<: {nme: a}\n", `a.yaml:2:8: unknown key "nme"`},
	"a key that is like none":   {"pool: {xxxxxxx: a}\n", "the keys allowed here are name, url"},
	"a key at the wrong level":  {"pool:\nurl: a\n", `a.yaml:2:1: key "url" is not allowed here: check its indentation`},
	"two mistakes":              {"acept: []\nlisen: a\n", "\na.yaml:2:1: unknown key"},
	"a repeated key":            {"listen: a\nlisten: b\n", `a.yaml:2:1: duplicate key "listen": it is already defined on line 1`},
	"text for a list":           {"accept: a\n", "a.yaml:1:9: accept must be a list such as [a, b], not text"},
	"a list for text":           {"listen: [a]\n", "a.yaml:1:9: listen must be a single value, not a list"},
	"a list for the file":       {"- a\n", "a.yaml:1:1: the file must be a mapping (key: value), not a list"},
	"text for a number":         {"feed: [{max_line: many}]\n", "a.yaml:1:19: max_line must be a whole number"},
	"a value with its own form": {"listen: a\nquota: big\n", "a.yaml:2:8: quota: not a size"},
	"an open quote":             {"listen: a\naccept: \"b\n", "a.yaml:2:9: invalid YAML"},
	"a no-break space as blank": {"listen:\u00a0a\n", "a.yaml:1:8: this looks like a space"},
	"no-break spaces as indent": {"pool:\n\u00a0\u00a0name: a\n", "a.yaml:2:1: this looks like a space"},
	"a no-break space in front": {"listen: \u00a0a\n", "a.yaml:1:9: this looks like a space"},
	"a zero-width space":        {"listen: a\u200b\n", "a.yaml:1:9: this is a tab, a control character or an invisible"},
	"a Markdown fence":          {"```yaml\n---\nlisten: a\n```\n", "a.yaml:1:1: this is a Markdown code fence"},
	"a tab as indent":           {"pool:\n\tname: a\n", "a.yaml:2:1: this is a tab"},
	"an unknown alias":          {"accept: [*a]\n", "a.yaml:1:10: unknown alias *a"},
	"an alias of itself":        {"pool: &a {<<: *a}\n", "unknown alias *a"},
	"a no-break space behind":   {"listen: a\u00a0\n", "a.yaml:1:9: this looks like a space"},
	"a zero-width space first":  {"listen: \u200ba\n", "a.yaml:1:9: this is a tab, a control"},
	"a directive after a value": {"listen: a\n...\n%YAML 1.2\n", "a.yaml:2:1: the document end marker"},
	"a list of merged keys":     {"pool: {<<: [{url: a}, {nme: b}]}\n", `a.yaml:1:24: unknown key "nme"`},
	"a mapping for text":        {"listen: {a: b}\n", "a.yaml:1:9: listen must be a single value, not a mapping"},
	"a huge number":             {"feed: [{max_line: 18446744073709551615}]\n", "a.yaml:1:19: max_line must be a whole number"},
	"yes for true":              {"feed: [{keep: yes}]\n", "a.yaml:1:15: keep must be true or false"},
	"a billion laughs":          {aliasesOfAliases(), "aliases (*) in this file expand to more than"},
	"1000 nested brackets":      {"feed: " + strings.Repeat("[", 1000), "a.yaml:1:23: " + nestedTooDeeply},
}

func aliasesOfAliases() string {
	file := "a0: &a0 [x, x]\n"
	for i := range 70 {
		file += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	return file + "listen: *a70\n"
}

func TestSettingsErrorsIncludeLineAndColumn(t *testing.T) {
	for what, c := range refusedSettings {
		err := Decode("a.yaml", []byte(c.file), allKeys, new(settings))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", what, err, c.want)
		}
	}
}

func TestYAMLMistakeCausesNoFollowOnErrors(t *testing.T) {
	const valid = "listen:\naccept: [a]\nquota: 2GB\npool: {<<: {url: a}}\n" +
		"feed: [{max_line: 0x10}, {max_line: '7'}, null]\n"
	for file, want := range map[string]string{
		valid + "xxxxxxx: a\n": `6:1: unknown key "xxxxxxx": the keys allowed here are ` +
			"accept, feed, listen, pool, quota",
		"listen: a\nlisten: [b]\n":   `2:1: duplicate key "listen": it is already defined on line 1`,
		strings.Repeat("[", 17):      "1:17: " + nestedTooDeeply,
		"pool: a\n":                  "1:7: pool must be a mapping (key: value), not text",
		"listen: a\n---\nb: c\nd: [": "2:1: " + secondDocument,
		"listen: a\n...\nb: c\nd: [": "2:1: " + endOfDocument,
		"*a : b\n": "1:1: unknown alias *a: define &a above it, " +
			"or put text that begins with * in quotes",
	} {
		if err := Decode("a.yaml", []byte(file), allKeys, new(settings)); err == nil || err.Error() != "a.yaml:"+want {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

// FuzzRead checks that every problem has a place.
func FuzzRead(f *testing.F) {
	for _, c := range acceptedSettings {
		f.Add([]byte(c.file))
	}
	for _, c := range refusedSettings {
		f.Add([]byte(c.file[:min(len(c.file), 2000)]))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Reader{Name: "a.yaml"}
		if root := r.Parse(data); (root == nil) != (r.Err() != nil) {
			t.Fatalf("Parse returned %v with %v", root, r.Err())
		}
		Locate("a.yaml", data, "feed", 0, "url")
		err := Decode("a.yaml", data, allKeys, new(settings))
		for _, err := range []error{r.Err(), err} {
			var found Errors
			if err != nil && (!errors.As(err, &found) || found[0].Line < 1 || found[0].Column < 1) {
				t.Fatalf("a problem without a place: %v", err)
			}
		}
	})
}
