package program

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/goccy/go-yaml"

	"pim-ssh/broker/text"
)

// ParseSettings reads text into a pointer to a struct with yaml tags. An empty text changes nothing. An unknown or repeated key
// is an error with path, line and column, and the nearest of keys.
func ParseSettings(path string, s []byte, keys []string, into any) error {
	err := yaml.NewDecoder(bytes.NewReader(text.Decode(s)), yaml.Strict()).Decode(into)
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}
	var at yaml.Error
	if !errors.As(err, &at) || at.GetToken() == nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	p, meant := at.GetToken().Position, ""
	if near, found := text.Nearest(at.GetToken().Value, keys); found {
		meant = fmt.Sprintf(": did you mean %q?", near)
	}
	return fmt.Errorf("%s:%d:%d: %s%s", path, p.Line, p.Column, at.GetMessage(), meant)
}
