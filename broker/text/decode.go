package text

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf16"
)

// Decode returns the text of a file in UTF-8, without a byte order mark, and with "\n" at the end of lines. Lines keep
// their numbers. Bytes that it cannot decode stay as they are, for the caller's parser to refuse.
//
// A carriage return alone ends no line and stays: on a terminal it hides the text before it from a reviewer.
func Decode(data []byte) []byte {
	text := bytes.TrimPrefix(fromUTF16(data), []byte("\ufeff"))
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// fromUTF16 converts valid UTF-16 that begins with a byte order mark, and returns anything else unchanged.
func fromUTF16(data []byte) []byte {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) == 0 || len(data)%2 != 0 || order.Uint16(data) != '\ufeff' {
			continue
		}
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		if runes := utf16.Decode(units); slices.Equal(utf16.Encode(runes), units) {
			return []byte(string(runes))
		}
	}
	return data
}
