package hoststore

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"
)

// lines has the value of each key. An empty value deletes the key from the layers below.
type lines map[string]string

const (
	lastLine     = "~\n" // sorts after every key
	checksumSize = 8
	readSize     = 4 << 10
)

// checksum also covers a line's offset, so that no line can go missing unnoticed.
func checksum(offset int64, line []byte) string {
	return fmt.Sprintf("%08x", crc32.Update(uint32(offset), crc32.IEEETable, line))
}

// encode writes a line for each key, sorted: its checksum, the key, a tab and the value.
func (l lines) encode() (text []byte) {
	add := func(line []byte) {
		text = append(text, checksum(int64(len(text)), line)...)
		text = append(text, line...)
	}
	for _, key := range slices.Sorted(maps.Keys(l)) {
		add([]byte(key + "\t" + l[key] + "\n"))
	}
	add([]byte(lastLine))
	return text
}

// readFrom adds the lines of an encoded file that start with a prefix, which it finds by binary search. It reports
// whether all that it read was intact. A nil file is empty.
func (l lines) readFrom(file *io.SectionReader, prefix string) bool {
	if file == nil {
		return true
	}
	r := lineReader{file: file}
	var low int64
	for high := file.Size(); high-low > readSize; {
		middle := (low + high) / 2
		r.seek(middle)
		line := r.next()
		if line != "" && line < prefix {
			low = middle
		} else { // a damaged line only makes the loop below start earlier
			high = middle
		}
	}
	r.seek(low)
	for {
		switch line := r.next(); {
		case line == "":
			return false
		case line != lastLine && strings.HasPrefix(line, prefix):
			key, value, _ := strings.Cut(line[:len(line)-1], "\t")
			l[key] = value
		case line > prefix:
			return true
		}
	}
}

type lineReader struct {
	file   *io.SectionReader
	buffer bufio.Reader
	offset int64
}

// seek moves to the first line that starts after an offset, or for 0 to the start.
func (r *lineReader) seek(offset int64) {
	r.buffer.Reset(io.NewSectionReader(r.file, offset, r.file.Size()))
	r.offset = offset
	if offset > 0 {
		r.next()
	}
}

// next returns a line without its checksum, or "" if it is damaged or missing.
func (r *lineReader) next() string {
	line, _ := r.buffer.ReadBytes('\n') // a partial line fails its checksum
	start := r.offset
	r.offset += int64(len(line))
	if len(line) < checksumSize || string(line[:checksumSize]) != checksum(start, line[checksumSize:]) {
		return ""
	}
	return string(line[checksumSize:])
}
