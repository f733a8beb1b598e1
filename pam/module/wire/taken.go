package wire

import (
	"io"
)

// WriteTaken writes the answer to Take, and then the command's input. The longest command fills an answer, so the input's
// length goes into the upper half of Answer.Seconds. Without it, a part of a script could pass for all of it.
func WriteTaken(w io.Writer, a Answer, input string) error {
	a.Seconds |= uint32(len(input)) << 16
	if err := WriteAnswer(w, a); err != nil || input == "" {
		return err
	}
	_, err := io.WriteString(w, input)
	return err
}

// ReadTaken reads what WriteTaken, or WriteAnswer with no Seconds, has written.
func ReadTaken(r io.Reader) (a Answer, input []byte, err error) {
	frame, err := readFrame(r, MaxAnswer)
	if err == nil {
		a, err = DecodeAnswer(frame)
	}
	if err == nil {
		input = make([]byte, a.Seconds>>16)
		a.Seconds &= 0xffff
		_, err = io.ReadFull(r, input)
	}
	if err != nil {
		return Answer{}, nil, err
	}
	return a, input, nil
}
