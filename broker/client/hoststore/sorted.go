package hoststore

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
)

// lines is the content of a file: the values of each key. A key without values is deleted.
type lines map[string][]string

// deleted is the value of a deleted key in a file.
const deleted = "-"

// encode writes a line "KEY VALUE" for each value, sorted by key.
func (l lines) encode() []byte {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if len(l[key]) == 0 {
			text = append(text, key+" "+deleted+"\n"...)
		}
		for _, value := range l[key] {
			text = append(append(append(append(text, key...), ' '), value...), '\n')
		}
	}
	return text
}

// sorted reads what encode wrote.
type sorted struct {
	io.ReaderAt
	size int64
}

func sortedOf(text []byte) sorted { return sorted{bytes.NewReader(text), int64(len(text))} }

// readSize holds a few lines.
const readSize = 8 << 10

// read returns the lines that start with a prefix. It finds them by binary search.
func (s sorted) read(prefix string) (lines, error) {
	found := lines{}
	if s.size == 0 {
		return found, nil
	}
	r := bufio.NewReaderSize(nil, readSize)
	low := int64(0)
	for high := s.size; high-low > readSize; {
		middle := low + (high-low)/2
		s.seekLine(r, middle)
		// An error makes the search start earlier, and the loop below reports it.
		if start, err := r.Peek(len(prefix)); err == nil && string(start) < prefix {
			low = middle
		} else {
			high = middle
		}
	}
	for s.seekLine(r, low); ; {
		line, err := r.ReadString('\n')
		switch {
		case err == io.EOF:
			return found, nil
		case err != nil:
			return nil, err
		case strings.HasPrefix(line, prefix):
			if key, value, _ := strings.Cut(line[:len(line)-1], " "); value != deleted {
				found[key] = append(found[key], value)
			} else {
				found[key] = nil
			}
		case line > prefix:
			return found, nil
		}
	}
}

// seekLine moves to the first line that starts after an offset, or for 0 to the start.
func (s sorted) seekLine(r *bufio.Reader, offset int64) {
	r.Reset(io.NewSectionReader(s, offset, s.size-offset))
	for err := bufio.ErrBufferFull; offset > 0 && err == bufio.ErrBufferFull; {
		_, err = r.ReadSlice('\n')
	}
}
