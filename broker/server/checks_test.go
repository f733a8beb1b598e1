package server

import (
	"testing"

	"pim-ssh/broker/statement"
)

// A code checked against a replaced seed would count, and an approval of an unseen request would skip its checks.
func TestBrokerNeedsLatestStateToCheckTOTPCodeOrDecideUnseenRequest(t *testing.T) {
	for name, c := range map[string]struct {
		body   statement.Body
		checks *neededChecks
		want   bool
	}{
		"a request":                       {statement.Request{}, &neededChecks{}, false},
		"a request with a code":           {statement.Request{Code: "123456"}, &neededChecks{}, true},
		"a code from an unseen key":       {statement.Request{Code: "123456"}, nil, true},
		"a decision":                      {statement.Decision{}, &neededChecks{}, false},
		"a decision with a code":          {statement.Decision{Code: "123456"}, &neededChecks{}, true},
		"a decision on an unseen request": {statement.Decision{}, nil, true},
		"the enrolment of a seed":         {statement.Factor{}, &neededChecks{}, true},
		"an end":                          {statement.End{}, nil, false},
	} {
		if got := needsNewestState(c.body, c.checks); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
