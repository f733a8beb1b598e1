// Oncall is an example bot that approves the requests of whoever is on call. It is an ordinary approver that runs the
// pim-ssh CLI, and it never denies a request. The guide is packaging/doc/integrate/on-call.md.
//
// Usage:
//
//	pim-ssh-oncall CONFIG
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"time"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: pim-ssh-oncall CONFIG")
	}
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	schedules, err := parseConfig(text)
	if err != nil {
		log.Fatalf("%s: %v", os.Args[1], err)
	}

	b := bot{schedules: schedules, retryEvery: 15 * time.Second, outcomes: map[string]string{}}
	log.Fatal(b.run(context.Background()))
}

type config struct {
	Roles map[string]struct {
		Command          []string `json:"command"`
		EscalationPolicy string   `json:"escalation_policy"`
		Levels           []int    `json:"levels"`
	} `json:"roles"`
	PagerDuty *pagerDuty `json:"pagerduty"`
}

// parseConfig returns the schedule of each role.
func parseConfig(text []byte) (map[string]schedule, error) {
	var c config
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		return nil, err
	}
	if len(c.Roles) == 0 {
		return nil, errors.New("no roles are configured")
	}

	schedules := map[string]schedule{}
	for name, role := range c.Roles {
		hasCommand := len(role.Command) > 0
		hasPolicy := role.EscalationPolicy != ""
		switch {
		case hasCommand == hasPolicy:
			return nil, fmt.Errorf("role %s needs either command or escalation_policy", name)
		case hasCommand:
			schedules[name] = commandSchedule(role.Command)
		case c.PagerDuty == nil || len(role.Levels) == 0:
			return nil, fmt.Errorf("role %s needs levels and a pagerduty section", name)
		default:
			schedules[name] = c.PagerDuty.schedule(role.EscalationPolicy, role.Levels)
		}
	}
	return schedules, nil
}
