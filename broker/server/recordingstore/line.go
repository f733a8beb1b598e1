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
	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

// line is what recordings and journals consist of: CRC VALUE NUMBER SUM REST and a newline. So damage costs only the
// lines that it touches.
type line struct {
	value int64 // in a recording when the piece was received; in a journal the bytes that its pieces take so far
	key   api.PieceKey
	rest  []byte // in a recording the piece's JSON; in a journal the name of the recording
}

const maxLine = recording.MaxPiece + 256

func (l line) append(to []byte) []byte {
	body := fmt.Appendf(nil, "%d %d %s %s", l.value, l.key.Number, l.key.Sum, l.rest)
	return fmt.Appendf(to, "%08x %s\n", crc32.ChecksumIEEE(body), body)
}

// parseLine reads one line with its newline, and reports whether it is whole.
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
	return line{value, api.PieceKey{Number: number, Sum: sum}, fields[3]}, errors.Join(errValue, errNumber, errSum) == nil
}

// span is where a line is in its file.
type span struct{ offset, length int64 }

// scanLines passes the whole lines in a part of a file to take, until it returns false. take must not keep a line's
// rest. scanLines returns where it stopped, and whether it passed over damage.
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
			damaged = damaged || len(data) > 1 // each write to a recording begins with a newline
		} else if !take(l, at) {
			return end, damaged, nil
		}
	}
}
