// Package hostquery points to Client.FindHosts, which callers should use directly.
package hostquery
