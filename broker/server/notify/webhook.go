package notify

import (
	"bytes"
	"context"
	"fmt"
	"slices"
)

// webhook posts lines of JSON.
type webhook struct {
	*poster
	contentType string
	format      format
	rejecting   []int // the HTTP statuses that mean a permanent rejection
}

func (w webhook) send(ctx context.Context, batch []message) (int, error) {
	encode := func(m message) ([]byte, error) { return marshal(w.format(m.Event)) }
	sent, a, err := w.post(ctx, batch, w.contentType, encode, joinLines)
	if err != nil {
		return 0, err
	} else if a.status/100 != 2 {
		return 0, w.refusal(a, slices.Contains(w.rejecting, a.status))
	}
	return sent, nil
}

func joinLines(lines [][]byte) (text []byte) {
	for _, line := range lines {
		text = append(append(text, line...), '\n')
	}
	return text
}

func joinArray(values [][]byte) []byte {
	return fmt.Appendf(nil, "[%s]", bytes.Join(values, []byte(",")))
}
