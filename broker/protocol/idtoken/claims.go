package idtoken

import (
	"encoding/json/jsontext"
	"encoding/json/v2"

	"pim-ssh/broker/statement"
)

// Claims is the payload of a token. A path such as "a.b" selects the claim with exactly that name if there is one, and
// otherwise the member b of the claim a.
type Claims map[string]jsontext.Value

// anyText tolerates invalid Unicode, so that one bad string does not make the other claims unreadable.
var anyText = jsontext.AllowInvalidUTF8(true)

// find returns the claim at a path, or nil if it is missing.
func (c Claims) find(path string) jsontext.Value {
	if value, has := c[path]; has {
		return value
	}
	for i := range len(path) {
		if path[i] != '.' {
			continue
		}
		var inner Claims
		if json.Unmarshal(c[path[:i]], &inner, anyText) == nil {
			return inner.find(path[i+1:])
		}
	}
	return nil
}

// Has reports whether there is such a claim.
func (c Claims) Has(path string) bool { return c.find(path) != nil }

// Text returns a string claim, or the JSON text of a number or boolean claim. It returns "" for anything else.
func (c Claims) Text(path string) string { return textOf(c.find(path)) }

// Texts returns the elements of a list claim, each converted as by Text. A single value is treated as a list with one
// element.
func (c Claims) Texts(path string) []string {
	value := c.find(path)
	var members []jsontext.Value
	if value != nil && json.Unmarshal(value, &members, anyText) != nil {
		members = []jsontext.Value{value}
	}
	var texts []string
	for _, member := range members {
		texts = append(texts, textOf(member))
	}
	return texts
}

// Keys returns the member names of a claim that is a JSON object, which is how Zitadel lists a user's roles. Only
// members whose value is a non-empty object count. So {"dba": {"1234": "corp.example"}} gives "dba", but {"dba": false}
// gives nothing.
func (c Claims) Keys(path string) []string {
	var members Claims
	if json.Unmarshal(c.find(path), &members) != nil {
		return nil
	}
	var keys []string
	for key, value := range members {
		var inner Claims
		if json.Unmarshal(value, &inner) == nil && len(inner) > 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

func textOf(value jsontext.Value) string {
	var text string
	switch value.Kind() {
	case '0', 't', 'f':
		return string(value)
	case '"':
		_ = json.Unmarshal(value, &text) // invalid Unicode leaves the text empty
	}
	return text
}

// Time reads a claim as Unix seconds. It returns zero for any other value, and for a time after the year 5000.
func (c Claims) Time(path string) statement.Time {
	var seconds float64
	if json.Unmarshal(c.find(path), &seconds) != nil || seconds < 1 || seconds > 1e11 {
		return 0
	}
	return statement.Time(seconds)
}
