package hoststore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
)

// lines holds the keys and values of one layer of the store, such as the base file or the later changes. Newer layers
// override older layers, and an empty value marks a key as deleted.
type lines map[string]string

const (
	lastLine     = "~\n" // sorts after every key
	checksumSize = 8
	readSize     = 4 << 10
)

// appendChecksum appends a line's checksum. The checksum also covers the line's offset, so that a missing line is
// detected.
func appendChecksum(text []byte, offset int64, line []byte) []byte {
	sum := crc32.Update(uint32(offset), crc32.IEEETable, line)
	return hex.AppendEncode(text, binary.BigEndian.AppendUint32(make([]byte, 0, 4), sum))
}

// size is an upper bound of the encoded size.
func (l lines) size() int64 {
	size := checksumSize + len(lastLine)
	for key, value := range l {
		size += checksumSize + len(key) + len(value) + 2
	}
	return int64(size)
}

// encode writes a line for each key, sorted: its checksum, the key, a tab and the value.
func (l lines) encode() []byte {
	text := make([]byte, 0, l.size())
	add := func(line []byte) {
		text = appendChecksum(text, int64(len(text)), line)
		text = append(text, line...)
	}
	for _, key := range lists.SortedKeys(l) {
		add([]byte(key + "\t" + l[key] + "\n"))
	}
	add([]byte(lastLine))
	return text
}

// readFrom copies a file's entries into l if their keys start with prefix. The file is sorted, so they are found by
// binary search. The result is false if a damaged line was read. A nil file is treated as empty.
func (l lines) readFrom(file *io.SectionReader, prefix string) bool {
	if file == nil {
		return true
	}

	r := bufio.NewReaderSize(nil, readSize)
	var offset int64 // the start of a line that sorts before the prefix, or 0
	for high := file.Size(); high-offset > readSize; {
		middle := (offset + high) / 2
		r.Reset(io.NewSectionReader(file, middle, file.Size()))
		skipped := len(readLine(r))
		// Checksums are not verified during the binary search. If a damaged line misleads the search, the loop below
		// still notices: it starts at the line that the search found, and verifies every line that it reads.
		start, err := r.Peek(checksumSize + len(prefix))
		if err == nil && string(start[checksumSize:]) < prefix {
			offset = middle + int64(skipped)
		} else {
			high = middle
		}
	}

	r.Reset(io.NewSectionReader(file, offset, file.Size()))
	var sum []byte
	for {
		raw := readLine(r)
		text := raw[min(checksumSize, len(raw)):]
		sum = appendChecksum(sum[:0], offset, text)
		offset += int64(len(raw))
		switch {
		case len(text) == 0, !bytes.HasPrefix(raw, sum):
			return false
		case string(text) < prefix:
		case string(text) == lastLine, !bytes.HasPrefix(text, []byte(prefix)):
			return true
		default:
			key, value, _ := strings.Cut(string(text[:len(text)-1]), "\t")
			l[key] = value
		}
	}
}

// readLine returns the next line, which is valid until the next read. After an error the line is partial, and fails its
// checksum.
func readLine(r *bufio.Reader) []byte {
	line, err := r.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		line = slices.Clone(line)
		rest, _ := r.ReadBytes('\n')
		return append(line, rest...)
	}
	return line
}
