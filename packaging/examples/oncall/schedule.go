package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// shift says that a pim-ssh user is on call now.
type shift struct {
	user          string
	end           time.Time
	isOpenEnded   bool
	unmappedEmail string // set instead of user if pagerduty.users lacks the address
}

func describeShifts(shifts []shift) string {
	var parts []string
	for _, s := range shifts {
		switch {
		case s.user == "":
			parts = append(parts, s.unmappedEmail+" (not in pagerduty.users)")
		case s.isOpenEnded:
			parts = append(parts, s.user)
		default:
			parts = append(parts, s.user+" until "+s.end.Format(time.RFC3339))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "nobody")
}

// schedule returns who is on call now.
type schedule func(context.Context) ([]shift, error)

func (s schedule) read(ctx context.Context) ([]shift, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return s(ctx)
}

// commandSchedule runs a command that prints a line "USER [END]" for each user who is on call.
func commandSchedule(command []string) schedule {
	return func(ctx context.Context) ([]shift, error) {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Stderr = os.Stderr
		cmd.WaitDelay = time.Second // the command's child processes may keep the pipe open
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", command[0], err)
		}
		return parseShifts(string(out))
	}
}

func parseShifts(text string) ([]shift, error) {
	var shifts []shift
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch len(fields) {
		case 0:
		case 1:
			shifts = append(shifts, shift{user: fields[0], isOpenEnded: true})
		default:
			end, err := time.Parse(time.RFC3339, fields[1])
			if err != nil || len(fields) > 2 {
				return nil, fmt.Errorf("expected a line such as \"alice 2027-01-31T09:00:00Z\", not %.80q", line)
			}
			shifts = append(shifts, shift{user: fields[0], end: end})
		}
	}
	return shifts, nil
}
