package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"filippo.io/age"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/statement"
)

// Kind is the kind of a file. The file's first line names it.
type Kind string

// All kinds of files.
const (
	BackupKind  Kind = "backup"  // Head.Signed is the signed checkpoint of the events
	RestoreKind Kind = "restore" // Head.Signed is the signed restore message, which contains the Merkle root of the events
)

// Size limits that apply when reading a file, whoever wrote it.
const (
	maxHead = 1 << 20 // bytes
	maxLeaf = 4 << 20 // bytes in one event; enough for an event with the largest possible policy
)

// Errors of Open; test with errors.Is.
var (
	// ErrKey means that the file is encrypted to other keys.
	ErrKey = errors.New("none of these keys can decrypt it")
	// ErrDamaged means that the file was truncated or altered.
	ErrDamaged = errors.New("it is damaged")
	// ErrForeign means that the file is of another kind or format version.
	ErrForeign = errors.New("it is a different kind of file")
)

// Head is the part of a file that comes before the events. Nothing in it is verified.
type Head struct {
	Signed []byte // a signed checkpoint or a signed restore, depending on the file's Kind
	// The archive snapshot that stands in for the archived events. It is nil if nothing is archived, and in every part
	// but the first.
	From  *carryover.Snapshot
	After statement.LogHead // where the previous part of the series ends; zero in the first part
}

// The versions of the layout.
const (
	plain      = "1" // only read
	compressed = "2"
)

func (k Kind) line(version string) string { return "pim-ssh/" + string(k) + "/" + version + "\n" }

// Writer encrypts a file as it grows. The file is complete once Close has returned.
type Writer struct {
	out    *bufio.Writer
	layers []io.WriteCloser // the underlying writers, in the order in which data passes through them
}

// Write writes a complete file, to which fill adds the events.
func Write(out io.Writer, kind Kind, head Head, to []age.Recipient, fill func(*Writer) error) error {
	w, err := NewWriter(out, kind, head, to...)
	if err != nil {
		return err
	}
	if err := fill(w); err != nil {
		return err
	}
	return w.Close()
}

// NewWriter begins a file that only the holders of these keys can read.
func NewWriter(out io.Writer, kind Kind, head Head, to ...age.Recipient) (*Writer, error) {
	if len(to) == 0 || len(head.Signed) > maxHead {
		return nil, fmt.Errorf("cannot write the %s: %d encryption keys and a header of %d bytes", kind, len(to), len(head.Signed))
	}
	sealed, err := age.Encrypt(out, to...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kind, err)
	}

	_, err = io.WriteString(sealed, kind.line(compressed))
	deflated, _ := gzip.NewWriterLevel(sealed, gzip.BestSpeed) // fails only for an invalid compression level
	w := &Writer{out: bufio.NewWriterSize(deflated, 64<<10), layers: []io.WriteCloser{deflated, sealed}}

	after := append(binary.BigEndian.AppendUint64(nil, head.After.Size), head.After.Root[:]...)
	for _, data := range [][]byte{head.Signed, after, head.From.Bytes()} {
		err = cmp.Or(err, w.frame(data))
	}
	return w, err
}

// Add appends one encoded event.
func (w *Writer) Add(leaf []byte) error {
	if len(leaf) > maxLeaf {
		return fmt.Errorf("an event is too large: %d bytes, and the limit is %d", len(leaf), maxLeaf)
	}
	return w.frame(leaf)
}

func (w *Writer) frame(data []byte) error {
	_, err := w.out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(data))))
	if err == nil {
		_, err = w.out.Write(data)
	}
	return err
}

// Close completes the file. The caller must still sync and close the underlying writer.
func (w *Writer) Close() error {
	err := w.out.Flush()
	for _, layer := range w.layers {
		err = cmp.Or(err, layer.Close())
	}
	return err
}

// Open reads a file's head, and returns it with a single-use iterator over the events, which stops after an error. age
// detects truncation, so the file is complete if the iterator ends without an error. Neither the head nor the events
// are verified here.
func Open(in io.Reader, kind Kind, keys ...age.Identity) (Head, iter.Seq2[[]byte, error], error) {
	opened, err := age.Decrypt(in, keys...)
	var none *age.NoIdentityMatchError
	switch {
	case errors.As(err, &none):
		return Head{}, nil, ErrKey
	case err != nil:
		return Head{}, nil, fmt.Errorf("%w, or is not a pim-ssh %s: %w", ErrDamaged, kind, err)
	}
	return openDecrypted(opened, kind)
}

func openDecrypted(in io.Reader, kind Kind) (head Head, _ iter.Seq2[[]byte, error], err error) {
	r := reader{bufio.NewReaderSize(in, 64<<10)}
	line, err := r.in.ReadSlice('\n')
	switch {
	case err != nil && !errors.Is(err, bufio.ErrBufferFull):
	case string(line) == kind.line(plain):
		head.Signed, err = r.frame(maxHead)
	case string(line) == kind.line(compressed):
		head, err = r.inflate()
	default:
		return Head{}, nil, fmt.Errorf("%w: it begins with %.40q instead of %q", ErrForeign, strings.TrimSuffix(string(line), "\n"),
			strings.TrimSuffix(kind.line(compressed), "\n"))
	}
	if err != nil {
		return Head{}, nil, damaged(err)
	}
	return head, r.leaves, nil
}

// reader reads length-prefixed frames one at a time, so the limit on a frame also bounds the memory for decompressed
// data.
type reader struct {
	in *bufio.Reader
}

// inflate reads the head of a compressed file, and makes all later reads decompress their data.
func (r *reader) inflate() (Head, error) {
	inflated, err := gzip.NewReader(r.in)
	if err != nil {
		return Head{}, err
	}
	r.in = bufio.NewReaderSize(inflated, 64<<10)

	var head Head
	if head.Signed, err = r.frame(maxHead); err != nil {
		return head, err
	}

	after, err := r.frame(uint32(binary.Size(head.After)))
	if err == nil {
		_, err = binary.Decode(after, binary.BigEndian, &head.After)
	}
	if err != nil {
		return head, err
	}

	from, err := r.frame(carryover.MaxBytes)
	switch {
	case err != nil || len(from) == 0:
	case head.After.Size > 0:
		err = errors.New("a part other than the first contains an archive snapshot")
	default:
		head.From, err = carryover.Parse(from)
	}
	return head, err
}

func (r reader) leaves(yield func([]byte, error) bool) {
	for {
		_, err := r.in.Peek(1)
		if errors.Is(err, io.EOF) {
			return
		}
		var leaf []byte
		if err == nil {
			leaf, err = r.frame(maxLeaf)
		}
		if err != nil {
			yield(nil, damaged(err))
			return
		}
		if !yield(leaf, nil) {
			return
		}
	}
}

func (r reader) frame(most uint32) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r.in, length[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > most {
		return nil, fmt.Errorf("a frame is too large: %d bytes, and the limit is %d", n, most)
	}

	data := make([]byte, min(n, maxLeaf))
	if _, err := io.ReadFull(r.in, data); err != nil || n <= maxLeaf {
		return data, err
	}
	large := bytes.NewBuffer(data) // grows with the data actually read, since the length may be false
	_, err := io.CopyN(large, r.in, int64(n-maxLeaf))
	return large.Bytes(), err
}

func damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated: %w", ErrDamaged, err)
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}
