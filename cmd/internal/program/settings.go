package program

import "pim-ssh/broker/yamlfile"

// ParseSettings reads a settings file into a pointer to a struct with yaml tags. An empty file changes nothing. The
// error has one line for each problem, as path:line:column: message. keys lists the keys of all levels.
func ParseSettings(path string, data []byte, keys []string, into any) error {
	return yamlfile.Decode(path, data, keys, into)
}
