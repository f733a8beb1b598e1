package yamlfile

import (
	"strings"

	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/lib/bounded"
)

// MaxSize is the size limit for a YAML file, in bytes. A signed policy can have up to 1 MiB, and its source file needs
// more than that for indentation and comments.
const MaxSize = bounded.MaxFile

// The library's parser is recursive, and takes quadratic time or memory on several kinds of input. These limits are
// checked before it runs. A policy of the maximum size stays within them.
const (
	maxTokens  = 400_000 // YAML tokens per file; a policy needs about 15 for each user
	maxNested  = 16      // nesting depth of brackets and braces
	maxDepth   = 32      // nesting depth of mappings
	maxIndent  = 100     // deepest column at which a "- item" may start
	maxPath    = 512     // bytes in a key's full path, which the parser copies for every value
	maxKeys    = 15_000  // keys in one mapping; parsing time is quadratic, as each key copies all later ones
	maxMissing = 100     // places where a comma or a newline is missing
	// maxEmpty limits the total number of anchors, tags and empty values. They are slow to parse, because for each one
	// the parser may have to shift all later tokens in its list.
	maxEmpty = 5000
)

const nestedTooDeeply = "lists and mappings are nested too deeply"

// checkPunctuation refuses a file with too many punctuation marks, before the lexer can use too much memory on it. The
// number of marks bounds the number of tokens, because every token is a mark or follows one. The limit is higher than
// maxTokens, because some marks, such as those in strings, start no token.
func (r *Reader) checkPunctuation() bool {
	marks := 0
	for _, mark := range strings.Split("[]{},:-?&*!#|>%\"'\n\r", "") {
		marks += strings.Count(r.Source, mark)
	}
	if marks > 2*maxTokens {
		r.ReportAt(Start, "the file has %d lines and punctuation marks, but the limit is %d", marks, 2*maxTokens)
	}
	return len(r.problems) == 0
}

// checkLimits reports the first token at which the file exceeds a limit.
func (r *Reader) checkLimits() bool {
	if len(r.Tokens) > maxTokens {
		r.ReportAt(Start, "the file has %d YAML tokens, but the limit is %d", len(r.Tokens), maxTokens)
		return false
	}

	var shape outline
	var found separators
	for _, t := range r.Tokens {
		if t.Type == token.CommentType {
			continue
		}
		found.add(t, len(shape.brackets))
		shape.add(t)
		key := shape.innermost()
		at := placeOfToken(t)

		switch {
		case found.missing > maxMissing:
			r.ReportAt(at, "invalid YAML: commas or line breaks are missing")
		case len(shape.brackets) > maxNested, len(shape.keys) > maxDepth && found.missing == 0,
			(t.Type == token.SequenceEntryType || t.Type == token.MappingKeyType) && at.Column > maxIndent:
			r.ReportAt(at, nestedTooDeeply)
		case key.path > maxPath:
			r.ReportAt(key.at, "this key and the keys above it are %d bytes long, but the limit is %d", key.path, maxPath)
		case key.number > maxKeys:
			r.ReportAt(key.at, "this mapping has more than %d keys", maxKeys)
		case shape.empty > maxEmpty:
			r.ReportAt(at, "the file has more than %d empty values, anchors and tags", maxEmpty)
		default:
			continue
		}
		return false
	}
	return true
}

// outline follows the nesting of a file token by token, without recursion.
type outline struct {
	last, beforeLast *token.Token
	brackets         []token.Type // the brackets and braces that are currently open
	keys             []openKey    // the path of keys from the root to the current value
	empty            int
}

// openKey is a key whose value has not ended yet.
type openKey struct {
	at       Place
	brackets int // number of open brackets around the key
	number   int // 1 for the first key of its mapping
	path     int // total bytes of this key and its parent keys
}

func (o *outline) innermost() openKey {
	if len(o.keys) == 0 {
		return openKey{}
	}
	return o.keys[len(o.keys)-1]
}

func (o *outline) add(t *token.Token) {
	if o.followsEmptyValue(t) || t.Type == token.AnchorType || t.Type == token.TagType || t.Type == token.MappingKeyType {
		o.empty++
	}

	switch t.Type {
	case token.MappingStartType, token.SequenceStartType:
		o.brackets = append(o.brackets, t.Type)
	case token.MappingEndType, token.SequenceEndType:
		o.brackets = o.brackets[:max(len(o.brackets)-1, 0)]
		o.closeKeys(func(k openKey) bool { return k.brackets > len(o.brackets) })
	case token.SequenceEntryType:
		o.closeKeys(func(k openKey) bool { return k.at.Column > t.Position.Column })
	case token.MappingValueType:
		if o.last != nil {
			o.openKey(o.last)
		}
	}

	o.beforeLast = o.last
	o.last = t
}

func (o *outline) openKey(t *token.Token) {
	key := openKey{at: placeOfToken(t), brackets: len(o.brackets)}
	previous := o.closeKeys(func(k openKey) bool {
		return k.brackets == key.brackets && (key.brackets > 0 || k.at.Column >= key.at.Column)
	})
	key.number = previous.number + 1
	key.path = o.innermost().path + len(t.Value)
	o.keys = append(o.keys, key)
}

// closeKeys pops the innermost keys for as long as ended() is true, and returns the last key popped.
func (o *outline) closeKeys(ended func(openKey) bool) (last openKey) {
	for len(o.keys) > 0 && ended(o.innermost()) {
		last = o.innermost()
		o.keys = o.keys[:len(o.keys)-1]
	}
	return last
}

// followsEmptyValue reports whether a value is missing just before a token: after a colon, after a dash, or in {a, b}.
func (o *outline) followsEmptyValue(t *token.Token) bool {
	if o.last == nil {
		return false
	}
	endsItem := t.Type == token.CollectEntryType || t.Type == token.MappingEndType || t.Type == token.SequenceEndType
	onLaterLine := t.Position.Line > o.last.Position.Line
	switch o.last.Type {
	case token.MappingValueType:
		indent := t.Position.Column - o.innermost().at.Column
		return endsItem || (onLaterLine && (indent < 0 || (indent == 0 && t.Type != token.SequenceEntryType)))
	case token.SequenceEntryType:
		return onLaterLine && t.Position.Column <= o.last.Position.Column
	}
	inBraces := len(o.brackets) > 0 && o.brackets[len(o.brackets)-1] == token.MappingStartType
	return inBraces && endsItem && o.beforeLast != nil && o.last.Type != token.MappingEndType &&
		o.last.Type != token.SequenceEndType &&
		(o.beforeLast.Type == token.CollectEntryType || o.beforeLast.Type == token.MappingStartType)
}

// separators counts the places where a comma or newline is missing: between two keys, or between a closing and an
// opening bracket. Such YAML is invalid, and parsing it takes quadratic time. A file with at most maxMissing such
// places is still passed to the parser, whose error message is better than ours.
type separators struct {
	last    *token.Token
	key     *token.Token // the colon after the latest key; reset to nil by a comma, opening bracket or dash
	missing int
}

func (w *separators) add(t *token.Token, nested int) {
	opens := t.Type == token.MappingStartType || t.Type == token.SequenceStartType
	closed := w.last != nil && (w.last.Type == token.MappingEndType || w.last.Type == token.SequenceEndType)
	w.last = t
	switch {
	case opens && closed:
		w.missing++
	case opens, t.Type == token.CollectEntryType, t.Type == token.SequenceEntryType:
		w.key = nil
	case t.Type == token.MappingValueType:
		if w.key != nil && (nested > 0 || w.key.Position.Line == t.Position.Line) {
			w.missing++
		}
		w.key = t
	}
}
