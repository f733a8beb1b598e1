package recordingstore

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// line describes one chunk, in either a recording file or a journal file. On disk it has the form "CRC value key.Number
// key.Sum rest". Each line has its own CRC, so the other lines stay readable if one is corrupted.
type line struct {
	// In a recording file, value is the time at which the chunk was received. In a journal, value is the disk space
	// used by all chunks that the journal has listed so far, in bytes.
	value int64
	key   api.ChunkKey
	// rest is the last part of the line: the chunk's JSON in a recording file, or the recording's name in a journal.
	rest []byte
}

const maxLine = recording.MaxChunk + 256

func (l line) append(to []byte) []byte {
	body := fmt.Appendf(nil, "%d %d %s %s", l.value, l.key.Number, l.key.Sum, l.rest)
	return fmt.Appendf(to, "%08x %s\n", crc32.ChecksumIEEE(body), body)
}

// parseLine parses one line, including its newline, and reports whether it is intact.
func parseLine(data []byte) (l line, whole bool) {
	data, ended := bytes.CutSuffix(data, []byte("\n"))
	check, body, _ := bytes.Cut(data, []byte(" "))
	fields := bytes.SplitN(body, []byte(" "), 4)
	if !ended || len(fields) != 4 || string(check) != fmt.Sprintf("%08x", crc32.ChecksumIEEE(body)) {
		return line{}, false
	}
	value, errValue := strconv.ParseInt(string(fields[0]), 10, 64)
	number, errNumber := strconv.ParseUint(string(fields[1]), 10, 64)
	sum, errSum := statement.ParseHash(string(fields[2]))
	return line{value, api.ChunkKey{Number: number, Sum: sum}, fields[3]}, errors.Join(errValue, errNumber, errSum) == nil
}

// span is where a line is in its file.
type span struct{ offset, length int64 }

// scanLines passes each intact line in part of a file to the callback, until that returns false. The callback must not
// retain line.rest. The results are the offset reached, and whether damaged lines were skipped.
func scanLines(f io.ReaderAt, part span, take func(line, span) bool) (end int64, damaged bool, err error) {
	r := bufio.NewReaderSize(io.NewSectionReader(f, part.offset, part.length), int(min(part.length+1, maxLine)))
	for end = part.offset; ; {
		data, err := r.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return end, damaged, err
		}
		if len(data) == 0 {
			return end, damaged, nil
		}

		at := span{end, int64(len(data))}
		end += at.length
		if l, whole := parseLine(data); !whole {
			// An empty line is not a sign of corruption, because every write to the file starts with a newline.
			damaged = damaged || len(data) > 1
		} else if !take(l, at) {
			return end, damaged, nil
		}
	}
}
