package sudoers

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"
)

// File is sudoers as sudo's own parser understands it: the JSON of `cvtsudoers -f json`.
type File struct {
	Defaults []Defaults `json:"Defaults"`
	Specs    []Spec     `json:"User_Specs"`
}

// Defaults is one line of Defaults.
type Defaults struct {
	Binding []Item `json:"Binding"` // whom or what the settings apply to; empty means everybody
	Options []Item `json:"Options"`
}

// Spec is one line of rules: who may run what.
type Spec struct {
	Users    []Item         `json:"User_List"`
	Hosts    []Item         `json:"Host_List"`
	Commands []SpecCommands `json:"Cmnd_Specs"`
}

// SpecCommands are commands of a Spec that have the same accounts and options.
type SpecCommands struct {
	Users    []Item `json:"runasusers"`
	Groups   []Item `json:"runasgroups"`
	Options  []Item `json:"Options"`
	Commands []Item `json:"Commands"`
}

// Item is a list element or option, keyed by its kind: {"username": "alice"}, {"command": "ALL", "negated": true},
// {"setenv": true}.
type Item map[string]any

// String formats the item as sudoers does: alice, %sudo, #1001, !ALL.
func (i Item) String() string {
	text := ""
	not := ""
	for kind, value := range i {
		is := fmt.Sprint(value)
		switch kind {
		case "negated":
			not = "!"
			continue
		case "sha224", "sha256", "sha384", "sha512":
			continue
		case "usergroup":
			is = "%" + is
		case "userid":
			is = "#" + fmt.Sprintf("%.0f", value)
		case "usergid":
			is = "%#" + fmt.Sprintf("%.0f", value)
		case "netgroup":
			is = "+" + is
		}
		text = is
	}
	return not + text
}

// FormatItems formats items as sudoers does, separated by commas.
func FormatItems(items []Item) string {
	var all []string
	for _, i := range items {
		all = append(all, i.String())
	}
	return strings.Join(all, ", ")
}

// Parse reads the JSON of cvtsudoers. It ignores members that File does not have, such as aliases.
func Parse(data []byte) (File, error) {
	var f File
	err := json.Unmarshal(data, &f, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return File{}, fmt.Errorf("cvtsudoers: %w", err)
	}
	return f, nil
}
