package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// request has only the fields of an inbox line that the requester signed and the CLI verified. The full ID is a hash of
// the signed request, so a broker cannot make `pim-ssh approve` sign another one.
type request struct {
	ID        string    `json:"id"`
	User      string    `json:"person"`
	Role      string    `json:"role"`
	Seconds   int64     `json:"duration"`
	FiledAt   time.Time `json:"filed_at"`
	StartsAt  time.Time `json:"at"` // of a scheduled request or an extension
	ExpiresAt time.Time `json:"expires_at"`

	lastError string // so that retries do not repeat it in the log
}

// parseRequest reports false for other inbox items, such as reviews.
func parseRequest(line []byte) (request, bool) {
	var r request
	err := json.Unmarshal(line, &r)
	return r, err == nil && strings.HasPrefix(r.ID, "r-") && r.User != "" && r.Seconds > 0
}

type bot struct {
	schedules  map[string]schedule // by role
	retryEvery time.Duration
	log        *log.Logger
}

// run follows the inbox until the CLI exits. After a restart, the CLI prints all pending requests again.
func (b bot) run(ctx context.Context) error {
	inbox := exec.CommandContext(ctx, "pim-ssh", "--no-input", "--quiet", "inbox", "--watch", "--json")
	inbox.Stderr = os.Stderr
	lines, err := inbox.StdoutPipe()
	if err != nil {
		return err
	}
	if err := inbox.Start(); err != nil {
		return err
	}
	arrivals := make(chan request)
	go b.readInbox(lines, arrivals)

	retry := time.NewTicker(b.retryEvery)
	defer retry.Stop()
	var waiting []request
	for {
		select {
		case r, isOpen := <-arrivals:
			if !isOpen {
				_ = inbox.Process.Kill() // it has usually exited already
				return fmt.Errorf("pim-ssh inbox stopped: %v", inbox.Wait())
			}
			waiting = append(waiting, b.decide(ctx, r)...)
		case <-retry.C:
			waiting = b.decide(ctx, waiting...)
		}
	}
}

// readInbox sends the requests for the configured roles.
func (b bot) readInbox(lines io.Reader, arrivals chan<- request) {
	defer close(arrivals)
	decoder := json.NewDecoder(lines)
	var line json.RawMessage
	for decoder.Decode(&line) == nil {
		r, isRequest := parseRequest(line)
		if isRequest && b.schedules[r.Role] != nil {
			arrivals <- r
		}
	}
}

// decide approves what it can, and returns the requests to try again later. It reads each schedule at most once.
func (b bot) decide(ctx context.Context, requests ...request) (waiting []request) {
	byRole := map[string][]request{}
	for _, r := range requests {
		if time.Now().Before(r.ExpiresAt) {
			byRole[r.Role] = append(byRole[r.Role], r)
		}
	}
	for role, pending := range byRole {
		shifts, err := b.schedules[role].read(ctx)
		if err != nil {
			b.log.Printf("cannot read the schedule of %s, so its requests wait: %v", role, err)
			waiting = append(waiting, pending...)
			continue
		}
		// One deadline covers them all, so that a broker cannot stall until the schedule is out of date.
		now := time.Now()
		for _, r := range pending {
			err := approve(ctx, r, shifts, now)
			if err == nil {
				b.log.Printf("%s: approved %s for %s", r.ID, r.Role, r.User)
				continue
			}
			if err.Error() != r.lastError {
				b.log.Printf("%s: not approved: %v", r.ID, err)
				r.lastError = err.Error()
			}
			if !isFinal(err) {
				waiting = append(waiting, r)
			}
		}
	}
	return waiting
}

func approve(ctx context.Context, r request, shifts []shift, now time.Time) error {
	a, err := fitToShift(r, shifts, now)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(ctx, now.Add(signingTime))
	defer cancel()
	cmd := exec.CommandContext(ctx, "pim-ssh", "--no-input", "--quiet", "approve", r.ID, "--yes",
		"--for", seconds(a.duration), "--valid", seconds(a.valid), "--why", r.User+" is on call")
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("pim-ssh approve: %w", err)
	}
	return nil
}

func seconds(d time.Duration) string {
	return fmt.Sprintf("%ds", d/time.Second)
}

// isFinal reports whether pim-ssh refused an approval, for example because someone else has decided.
func isFinal(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && slices.Contains(refusalCodes, exit.ExitCode())
}

// refusalCodes are the exit codes of pim-ssh for usage, denied, not found, expired and conflict.
var refusalCodes = []int{2, 3, 4, 6, 7}
