package yamlfile

import (
	"strings"

	"github.com/goccy/go-yaml/token"
)

// joinColons makes one word of corp:dba in {from: [corp:dba]}. YAML has no key there, because no space follows the colon,
// but the lexer sees one in every list inside braces.
func joinColons(tokens token.Tokens) token.Tokens {
	var joined token.Tokens
	var open []token.Type
	for i := 0; i < len(tokens); i++ {
		t := tokens[i]
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, t.Type)
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(len(open)-1, 0)]
		}
		if len(open) > 0 && open[len(open)-1] == token.SequenceStartType && isSplitWord(tokens[i:]) {
			t.Value, t.Origin = t.Value+":"+tokens[i+2].Value, t.Origin+":"+tokens[i+2].Origin
			i += 2
		}
		joined.Add(t)
	}
	return joined
}

// isSplitWord reports whether tokens begin with a word, a colon and a word, without quotes or spaces between them.
func isSplitWord(t token.Tokens) bool {
	return len(t) > 3 && t[0].Type == token.StringType && t[1].Type == token.MappingValueType &&
		t[2].Indicator == token.NotIndicator && t[2].Type != token.InvalidType &&
		strings.HasSuffix(t[0].Origin, t[0].Value) && strings.HasPrefix(t[2].Origin, t[2].Value)
}
