package mobile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

const (
	settingsFile = "/etc/pim-ssh/page.yaml"
	manual       = "man pim-ssh-page"
)

// settings is page.yaml; pim-ssh-page(8) describes it.
type settings struct {
	Listen      string `yaml:"listen"`
	Certificate string `yaml:"certificate"`
	Key         string `yaml:"key"`
	Chain       string `yaml:"chain"`
	State       string `yaml:"state"`
}

func readSettings(path string) (settings, error) {
	text, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return settings{}, cli.Invalid(manual, "%s not found; it must specify the TLS certificate, its key and the "+
			"signed policy file", path)
	}
	if err != nil {
		return settings{}, err
	}

	var s settings
	if err := yamlfile.Decode(path, text, []string{"listen", "certificate", "key", "chain", "state"}, &s); err != nil {
		return settings{}, cli.Invalid(manual, "%v", err)
	}

	s.Listen = cmp.Or(s.Listen, ":443")
	s.State = cmp.Or(s.State, "/var/lib/pim-ssh-page")
	if err := s.check(); err != nil {
		return settings{}, cli.Invalid(manual, "%s: %v", path, err)
	}
	return s, nil
}

func (s settings) check() error {
	if _, _, err := net.SplitHostPort(s.Listen); err != nil {
		return fmt.Errorf("invalid listen %q: expected :PORT or ADDRESS:PORT", s.Listen)
	}
	for _, file := range []struct{ name, path string }{
		{"certificate", s.Certificate}, {"key", s.Key}, {"chain", s.Chain}, {"state", s.State},
	} {
		if !filepath.IsAbs(file.path) {
			return fmt.Errorf("invalid %s %q: expected an absolute path", file.name, file.path)
		}
	}
	return nil
}
