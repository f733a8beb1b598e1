package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// pagerDuty is a client for GET /oncalls of PagerDuty's REST API.
type pagerDuty struct {
	URL       string            `json:"url"`
	TokenFile string            `json:"token_file"`
	Users     map[string]string `json:"users"` // maps each exact email address in PagerDuty to a pim-ssh user name

	limitedUntil time.Time
}

type onCallPage struct {
	More    bool `json:"more"`
	OnCalls []struct {
		Policy struct {
			ID string `json:"id"`
		} `json:"escalation_policy"`
		Level int `json:"escalation_level"`
		User  struct {
			Email string `json:"email"`
		} `json:"user"`
		End time.Time `json:"end"` // null for a user who is always on call
	} `json:"oncalls"`
}

// schedule returns a function that asks PagerDuty who is on call at the given levels of an escalation policy.
func (p *pagerDuty) schedule(policy string, levels []int) schedule {
	return func(ctx context.Context) ([]shift, error) {
		var shifts []shift
		offset := 0
		for {
			page, err := p.readPage(ctx, policy, offset)
			if err != nil {
				return nil, fmt.Errorf("PagerDuty: %w", err)
			}

			for _, entry := range page.OnCalls {
				if entry.Policy.ID != policy || !slices.Contains(levels, entry.Level) {
					continue
				}
				if user, isListed := p.Users[entry.User.Email]; isListed {
					shifts = append(shifts, shift{user: user, end: entry.End, isOpenEnded: entry.End.IsZero()})
				} else {
					shifts = append(shifts, shift{unmappedEmail: entry.User.Email})
				}
			}

			if !page.More {
				return shifts, nil
			}
			offset += len(page.OnCalls)
		}
	}
}

// readPage fetches one page of shifts. It omits the "since" and "until" parameters, so PagerDuty lists only the current
// shifts.
func (p *pagerDuty) readPage(ctx context.Context, policy string, offset int) (onCallPage, error) {
	if time.Now().Before(p.limitedUntil) {
		return onCallPage{}, fmt.Errorf("rate limited until %s", p.limitedUntil.Format(time.RFC3339))
	}
	token, err := os.ReadFile(p.TokenFile)
	if err != nil {
		return onCallPage{}, fmt.Errorf("token_file: %w", err)
	}

	query := url.Values{
		"escalation_policy_ids[]": {policy},
		"include[]":               {"users"},
		"limit":                   {"100"},
		"offset":                  {strconv.Itoa(offset)},
	}
	address := cmp.Or(p.URL, "https://api.pagerduty.com") + "/oncalls?" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return onCallPage{}, err
	}
	req.Header.Set("Accept", "application/vnd.pagerduty+json;version=2")
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Token token="+strings.TrimSpace(string(token)))

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return onCallPage{}, err
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusTooManyRequests {
		wait, _ := strconv.Atoi(resp.Header.Get("ratelimit-reset")) // if the header is missing, retry at the usual interval
		p.limitedUntil = time.Now().Add(time.Duration(min(wait, 300)) * time.Second)
	}
	if resp.StatusCode != http.StatusOK {
		return onCallPage{}, errors.New(resp.Status)
	}
	return parsePage(resp.Body)
}

func parsePage(body io.Reader) (onCallPage, error) {
	var page onCallPage
	if err := json.NewDecoder(io.LimitReader(body, 8<<20)).Decode(&page); err != nil {
		return onCallPage{}, err
	}
	if page.OnCalls == nil || (page.More && len(page.OnCalls) == 0) {
		return onCallPage{}, errors.New("the response has no on-call entries")
	}
	return page, nil
}
