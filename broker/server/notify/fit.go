package notify

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
)

const (
	// roomForPart is how many bytes of each line to reserve for a part number, in case a long row must be split into
	// several lines. The number appears several times: it is added to both row.ID and row.What, and the OCSF format
	// repeats those fields.
	roomForPart = 64
	leastText   = 64 // text is never truncated below this many bytes
)

// fit encodes a row as lines within a size limit. If the row is too long, its text fields are truncated. Hosts are
// never omitted, but are spread over several lines, whose IDs get the suffixes /2, /3 and so on.
func fit(row summary.Event, most int, line func(summary.Event) ([]byte, error)) ([][]byte, error) {
	whole, err := line(row)
	if err != nil {
		return nil, err
	} else if len(whole) <= most {
		return [][]byte{whole}, nil
	}

	size := func(row summary.Event, hosts int) int {
		row.Hosts = row.Hosts[:min(hosts, len(row.Hosts))]
		written, _ := line(row) // cannot fail: the complete row was encoded above
		return len(written) + roomForPart
	}

	room := most
	if len(row.Hosts) > 1 {
		row.What = strings.Replace(row.What, text.Join(row.Hosts, ","), summary.Some(row.Hosts, ","), 1)
		room = most * 3 / 4
	}
	for limit := most; size(row, 1) > room && limit >= leastText; limit = limit * 7 / 8 {
		row = shortened(row, limit)
	}

	parts := spread(row, func(part summary.Event) bool { return size(part, len(part.Hosts)) <= most })
	var lines [][]byte
	for i, part := range parts {
		if len(parts) > 1 {
			part.What += fmt.Sprintf(" (part %d of %d)", i+1, len(parts))
		}
		if i > 0 {
			part.ID += fmt.Sprintf("/%d", i+1)
		}
		written, _ := line(part)
		if len(written) > most {
			return nil, fmt.Errorf("%w: the row has %d bytes even after truncation: increase max_line", errRejected, len(written))
		}
		lines = append(lines, written)
	}
	return lines, nil
}

// shortened truncates each text field of a row to the given number of bytes. If the labels together exceed that limit,
// it removes all of them. A partial list would be misleading, because fewer labels would seem to select more hosts.
func shortened(row summary.Event, limit int) summary.Event {
	for _, field := range []*string{&row.What, &row.Why, &row.Ticket, &row.Command} {
		*field = text.Shorten(*field, limit)
	}
	if len(text.Join(text.Labels(row.Labels), ",")) > limit {
		row.Labels = nil
	}
	return row
}

// spread splits a row that names too many hosts into several copies, each with some of the hosts. It keeps halving the
// list of hosts until each copy fits or has only one host.
func spread(row summary.Event, fits func(summary.Event) bool) []summary.Event {
	if len(row.Hosts) < 2 || fits(row) {
		return []summary.Event{row}
	}
	first := row
	second := row
	half := len(row.Hosts) / 2
	first.Hosts = row.Hosts[:half]
	second.Hosts = row.Hosts[half:]
	return slices.Concat(spread(first, fits), spread(second, fits))
}
