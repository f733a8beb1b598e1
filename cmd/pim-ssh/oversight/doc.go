// Package oversight has the commands alerts, notify and eligibility.
//
// What they show is the brokers' word, except the answers of reviewers, whose signatures are verified here. None of it
// gives access.
package oversight
