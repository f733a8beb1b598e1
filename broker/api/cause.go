package api

import (
	"errors"
	"net"
	"net/url"
	"strings"
)

// summarize returns one line with the brokers that were asked and why each did not answer.
func summarize(causes []error) string {
	parts := make([]string, len(causes))
	for i, cause := range causes {
		parts[i] = truncate(shortCause(cause))
	}
	return strings.Join(parts, "; ")
}

// shortCause returns an error's text without the method, path and repeated address that net/http and net add.
func shortCause(cause error) string {
	var asking *url.Error
	if !errors.As(cause, &asking) {
		return cause.Error()
	}

	address := asking.URL
	why := asking.Err
	if asked, err := url.Parse(asking.URL); err == nil {
		address = asked.Host
	}
	if dialling, ok := errors.AsType[*net.OpError](why); ok {
		why = dialling.Err
	}
	return address + ": " + why.Error()
}
