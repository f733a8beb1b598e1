package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// program is a compiled file, with the Go modules that are linked into it.
type program struct {
	component
	modules []component
}

var errNoProgram = errors.New("neither a Go program nor an ELF file")

var processors = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}

func readProgram(path string) (program, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return program{}, err
	}

	p := program{Type: "application", Name: filepath.Base(path),
		Hashes: []hash{{"SHA-256", fmt.Sprintf("%x", sha256.Sum256(content))}}}
	var platform string
	if bytes.HasPrefix(content, []byte(elf.ELFMAG)) {
		if platform, err = p.addELF(content); err != nil {
			return program{}, fmt.Errorf("%s: %w", path, err)
		}
	}
	if info, err := buildinfo.Read(bytes.NewReader(content)); err == nil {
		platform = p.addGo(info)
	}
	if platform == "" {
		return program{}, errNoProgram
	}

	p.Ref = platform + "/" + p.Name
	p.addProperty("platform", platform)
	return p, nil
}

func (p *program) addProperty(name, value string) {
	p.Properties = append(p.Properties, property{"pim-ssh:" + name, value})
}

// addELF records two facts from an ELF binary: the shared libraries that the host must supply, and the C compiler's
// version, which is needed to reproduce the build.
func (p *program) addELF(content []byte) (platform string, err error) {
	file, err := elf.NewFile(bytes.NewReader(content))
	if err != nil {
		return "", err
	}

	libraries, err := file.ImportedLibraries()
	if err != nil {
		return "", err
	}
	for _, library := range libraries {
		p.addProperty("loads", library)
	}

	if section := file.Section(".comment"); section != nil {
		compilers, err := section.Data()
		if err != nil {
			return "", err
		}
		for compiler := range strings.FieldsFuncSeq(string(compilers), func(r rune) bool { return r == 0 }) {
			p.addProperty("compiler", compiler)
		}
	}
	return "linux/" + cmp.Or(processors[file.Machine], file.Machine.String()), nil
}

func (p *program) addGo(info *buildinfo.BuildInfo) (platform string) {
	// Scanners know Go's own library by this name.
	p.modules = []component{newModule("stdlib", strings.TrimPrefix(strings.Fields(info.GoVersion)[0], "go"))}
	for _, linked := range info.Deps {
		linked = cmp.Or(linked.Replace, linked)
		module := newModule(linked.Path, linked.Version)
		module.Properties = []property{{"pim-ssh:go.sum", linked.Sum}}
		p.modules = append(p.modules, module)
	}
	settings := map[string]string{}
	for _, setting := range info.Settings {
		settings[setting.Key] = setting.Value
	}
	return settings["GOOS"] + "/" + settings["GOARCH"]
}

func newModule(path, version string) component {
	url := "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
	return component{Ref: url, Type: "library", Name: path, Version: version, PackageURL: url}
}
