package yamlfile

import (
	"strings"

	"github.com/goccy/go-yaml/token"
)

// joinColons works around two lexer bugs. In a list inside braces, such as {from: [corp:dba]}, the lexer splits
// corp:dba or 9:00-17:00 into a key and a value, although no space follows the colon. It also returns each line of a
// wrapped value inside braces separately. joinColons merges these tokens again.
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

		for len(open) > 0 && open[len(open)-1] == token.SequenceStartType && isSplitWord(t, tokens[i+1:]) {
			t.Type = token.StringType
			t.Value += ":" + tokens[i+2].Value
			t.Origin += ":" + tokens[i+2].Origin
			i += 2
		}
		for len(open) > 0 && open[len(open)-1] == token.MappingStartType && isWrappedText(t, tokens[i+1:]) {
			i++
			t.Value += " " + tokens[i].Value
			t.Origin += tokens[i].Origin
		}

		joined.Add(t)
	}
	return joined
}

// isSplitWord reports whether word and the next two tokens are really one word with a colon in it, such as corp:dba,
// without quotes or spaces. It returns false once the word has 1000 bytes, because the caller copies the whole word
// each time it joins another part.
func isSplitWord(word *token.Token, rest token.Tokens) bool {
	isBare := func(t *token.Token) bool { return t.Indicator == token.NotIndicator && t.Type != token.InvalidType }
	return len(rest) > 2 && len(word.Origin) < 1000 && isBare(word) && rest[0].Type == token.MappingValueType &&
		isBare(rest[1]) && strings.HasSuffix(word.Origin, word.Value) && strings.HasPrefix(rest[1].Origin, rest[1].Value)
}

// isWrappedText reports whether start is an unquoted string that continues in the next token, as a value wrapped over
// two lines does. It gives up at 2000 bytes, which is enough for any public key.
func isWrappedText(start *token.Token, rest token.Tokens) bool {
	return len(rest) > 1 && len(start.Origin) < 2000 && start.Type == token.StringType &&
		rest[0].Type == token.StringType && rest[1].Type != token.MappingValueType
}
