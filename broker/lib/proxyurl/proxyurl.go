// Package proxyurl parses the setting that names an HTTP proxy in front of the brokers. It is separate from broker/api
// because pim-hostd checks the setting, and must not link HTTP or TLS.
package proxyurl

import (
	"errors"
	"net/url"
)

// Parse parses a proxy's URL. Its error never quotes the text, which may contain a password.
func Parse(text string) (*url.URL, error) {
	proxy, err := url.Parse(text)
	isHTTP := err == nil && (proxy.Scheme == "http" || proxy.Scheme == "https")
	// Refuse a path, query or fragment, which may come from an unescaped /, ? or # in the password. In
	// http://bob:123/abc@proxy, for example, "123" would be parsed as the port, and so leak into error messages.
	if !isHTTP || proxy.Hostname() == "" || proxy.RequestURI() != "/" || proxy.Fragment != "" {
		return nil, errors.New("invalid proxy URL: expected http://[USER:PASSWORD@]HOST:PORT, with special characters percent-encoded")
	}
	return proxy, nil
}
