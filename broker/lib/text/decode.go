package text

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf16"
)

// Decode converts a file to UTF-8 with LF line endings and no byte order mark. Line numbers are preserved. Bytes that
// it cannot decode are left for the caller's parser to reject.
//
// A lone carriage return is not treated as a line ending, and is also left in place, because on a terminal it hides the
// preceding text from a reviewer.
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
