package notify

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestLongSyslogEventsFitLineLimitWithoutLosingHosts(t *testing.T) {
	var hosts []statement.HostName
	labels := map[string]string{}
	for i := range statement.MaxHosts {
		hosts = append(hosts, statement.HostName(fmt.Sprintf("web-%04d.frankfurt.production.bank.example", i)))
		labels[fmt.Sprintf("%063d", i%statement.MaxLabels)] = strings.Repeat("v", 63)
	}
	quotes := func(n int) string { return strings.Repeat(`"ä`, n/3) }
	for sentence, row := range map[string]summary.Event{
		"a grant for 100 hosts":    {Hosts: hosts[:100], What: "may use root on " + text.Join(hosts[:100], ",") + " until noon"},
		"a request for 1000 hosts": {Hosts: hosts, Why: quotes(statement.MaxReason), Ticket: quotes(statement.MaxTicket)},
		"the most labels":          {Labels: labels, What: text.Join(summary.Scope(nil, labels), ",")},
		"the most residue":         {Hosts: hosts[:1], What: quotes(statement.MaxItems * statement.MaxItem)},
		"the longest command": {Kind: "HostReported", Detail: "ran", Hosts: hosts[:1], What: quotes(statement.MaxCommand),
			Command: quotes(statement.MaxCommand)},
	} {
		row.ID = "7"
		row.At = 1_800_000_000
		row.Person = "alice"
		row.Role = "root"
		for _, s := range []*syslog{{format: rowJSON, maxLine: usualMaxLine}, {format: ocsfJSON, maxLine: usualMaxLine},
			{format: ocsfJSON, maxLine: leastMaxLine}} {
			lines, err := fit(row, s.maxLine, s.line)
			var got mock
			var gotHosts []statement.HostName
			for i, line := range lines {
				got.store(line[bytes.IndexByte(line, '{'):], stored{})
				part := got.rows[i]
				gotHosts = append(gotHosts, part.Hosts...)
				if len(line) > s.maxLine || !bytes.HasSuffix(line, []byte("}\n")) ||
					part.ID != strings.TrimSuffix(fmt.Sprintf("7/%d", i+1), "/1") || part.Person != "alice" ||
					(s.maxLine == usualMaxLine && (part.Why != row.Why ||
						strings.Contains(row.What, "noon") != strings.Contains(part.What, "noon"))) {
					t.Fatalf("%s: %d bytes: %s", sentence, len(line), line)
				}
			}
			if err != nil || len(lines) == 0 || !slices.Equal(gotHosts, row.Hosts) {
				t.Errorf("%s, in %d bytes: %d lines, %d hosts, %v", sentence, s.maxLine, len(lines), len(gotHosts), err)
			}
		}
	}
}

func TestOversizedSyslogEventIsRetriedOnlyIfItFitsDefaultLineLimit(t *testing.T) {
	s := &syslog{format: ocsfJSON, maxLine: leastMaxLine}
	name := strings.Repeat("x", 253)
	_, err := s.send(t.Context(), []message{{Event: summary.Event{Kind: "HostReported", Detail: "opened", Actor: name,
		Person: statement.Person(name), Hosts: []statement.HostName{statement.HostName(name)}}}})
	if errors.Is(err, errRejected) || !strings.Contains(err.Error(), "increase max_line") {
		t.Error(err)
	}
	_, err = s.send(t.Context(), []message{{Event: summary.Event{Actor: strings.Repeat("x", usualMaxLine)}}})
	if !errors.Is(err, errRejected) || !strings.Contains(err.Error(), "increase max_line") {
		t.Error(err)
	}
}
