package text

import (
	"strings"
	"unicode/utf8"
)

// Wrap breaks a line at spaces into rows of at most the given number of columns, as measured by width. Each added row
// starts with margin. Spaces within a row are kept, and a long word is never broken, because users may copy it.
func Wrap(line string, columns int, margin string, width func(string) int) (rows []string) {
	sentence := strings.TrimLeft(line, " ")
	row := strings.TrimSuffix(line, sentence)
	for i, word := range strings.SplitAfter(sentence, " ") {
		if i > 0 && word != "" && width(row+strings.TrimSuffix(word, " ")) > columns {
			rows = append(rows, strings.TrimRight(row, " "))
			row = margin
		}
		row += word
	}
	return append(rows, row)
}

// WrapParagraph is Wrap for plain prose, in which line breaks and runs of spaces mean nothing.
func WrapParagraph(paragraph string, columns int) []string {
	return Wrap(strings.Join(strings.Fields(paragraph), " "), columns, "", utf8.RuneCountInString)
}
