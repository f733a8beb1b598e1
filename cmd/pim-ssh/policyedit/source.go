package policyedit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

const sourceName = "policy.yaml"

// DefaultPath returns where pim-ssh init writes policy.yaml. Commands look there if the current directory has none.
func DefaultPath(env *cli.Env) (string, error) {
	dir, err := env.ConfigDir()
	return filepath.Join(dir, sourceName), err
}

// SourcePath returns the policy.yaml that a command works on: the one that the user named, or else the one in the
// current directory, or else the one at DefaultPath. If there is none, it returns the name for the current directory.
func SourcePath(env *cli.Env, named string) string {
	if named != "" {
		return named
	}
	if path, err := DefaultPath(env); err == nil && filecheck.IsMissing(sourceName) && !filecheck.IsMissing(path) {
		return path
	}
	return sourceName
}

// HasNoSource reports whether the user named no policy.yaml, and there is none in the default places.
func HasNoSource(env *cli.Env, named string) bool {
	return named == "" && filecheck.IsMissing(SourcePath(env, ""))
}

// Source is the text of a policy.yaml together with its parsed content.
type Source struct {
	Path string
	Text []byte
	policyfile.File

	isExported bool // the text was generated from the current policy, and path is only a name for messages
}

// ReadSource reads and parses a policy.yaml.
func ReadSource(path string) (Source, error) {
	text, err := bounded.ReadFile(path)
	if err != nil {
		return Source{}, cli.Invalid(exportHint(path), "%v", err)
	}
	return parseSource(path, text)
}

// exportHint returns the hint for a policy.yaml that cannot be read.
func exportHint(path string) string {
	return "pim-ssh policy edit, which needs no file; to export one without comments: pim-ssh policy show --out " + text.ShellWord(path)
}

func parseSource(path string, text []byte) (Source, error) {
	file, err := policyfile.Parse(path, text)
	return Source{Path: path, Text: text, File: file}, err
}

// exported generates the text of a policy.yaml from the current signed policy. The text has no comments.
func exported(chain policy.Chain) (Source, error) {
	s, err := parseSource(fmt.Sprintf("revision %d", chain.Ref().Revision), []byte(policyfile.Write(chain.Current())))
	s.isExported = true
	return s, err
}

// Replace overwrites the file, unless it has changed since it was read. The check is needed because text editors do not
// take our lock.
func (s Source) Replace(text []byte) error {
	now, err := bounded.ReadFile(s.Path)
	if err != nil {
		return err
	}
	if !bytes.Equal(now, s.Text) {
		return fmt.Errorf("%s was edited in the meantime", s.Path)
	}
	return cli.RewriteFile(s.Path, text)
}

// textAs returns the file's text with r as its origin. Until the chain has r, the fallback remains its origin.
func (s Source) textAs(chain policy.Chain, r Revision, fallback statement.PolicyRef) []byte {
	if chain.Place(r.Ref()) == policy.Known {
		fallback = statement.PolicyRef{}
	}
	return policyfile.SetOrigin(s.Text, r.Ref(), fallback)
}

// saveOrigin records in the file that it has been signed as r. A failure is only a warning, because the file's next
// change then merely needs confirming.
func (s Source) saveOrigin(env *cli.Env, chain policy.Chain, r Revision) {
	text := s.textAs(chain, r, s.Origin(chain))
	if info, err := os.Stat(s.Path); err != nil || !info.Mode().IsRegular() || bytes.Equal(text, s.Text) {
		return
	}
	if err := s.Replace(text); err != nil {
		env.Term.Warn("cannot note in %s that it is revision %d: %v", s.Path, r.doc.Revision, err)
	}
}

// olderRevision returns the newest revision before the current one that is equivalent to the file, or 0. A revision
// before the file's origin does not count, because going back to that is a change of the file's own.
func (s Source) olderRevision(chain policy.Chain) uint64 {
	const searched = 50 // each comparison reads the whole policy
	current := chain.Ref().Revision
	origin := s.Origin(chain).Revision
	for number := current - 1; number >= max(origin, 1) && (origin > 0 || number+searched >= current); number-- {
		if s.IsInForce(chain.Until(number)) {
			return number
		}
	}
	return 0
}

// With returns a copy of the policy file with a change applied. It fails if the result is not a valid policy.
func (s Source) With(change Change) (Source, error) {
	editor := policyfile.NewEditor(s.Path, s.Text)
	if err := change(editor, &s.Document); err != nil {
		return Source{}, err
	}

	text, err := editor.Text()
	if err != nil {
		return Source{}, cli.Invalid("make this change in an editor", "%v", err)
	}
	if bytes.Contains(s.Text, []byte("\r")) {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
	}

	changed, err := parseSource(s.Path, text)
	if mistakes := policyfile.Errors(nil); errors.As(err, &mistakes) {
		return Source{}, cli.Invalid("correct the command, or make this change in an editor: pim-ssh policy edit",
			"%s was not changed, because the result would be invalid: %s", s.Path, mistakes[0].Msg)
	}
	return changed, err
}

// caughtUp brings an outdated policy.yaml up to date, by applying the changes that were published since. It returns
// false if the file has unpublished changes of its own, or cannot be edited automatically.
func (s Source) caughtUp(chain policy.Chain) (Source, bool) {
	if s.olderRevision(chain) == 0 {
		return s, false
	}
	// Make up to two passes. Changing one value can change the default of another setting that the file omits, and the
	// second pass corrects that setting.
	for range 2 {
		says := s.Next(chain, 0)
		next, err := s.With(func(e *policyfile.Editor, _ *policy.Document) error {
			e.CatchUp(&says, chain.Current())
			return nil
		})
		if err != nil || next.IsInForce(chain) {
			return next, err == nil
		}
		s = next
	}
	return s, false
}

// canCatchUp reports whether the file matches the current policy, or can be brought up to date automatically.
func (s Source) canCatchUp(chain policy.Chain) bool {
	if s.IsInForce(chain) {
		return true
	}
	_, ok := s.caughtUp(chain)
	return ok
}

// changesTo lists the differences between this policy.yaml and doc, which is a signed revision. It ignores doc.Expires
// and doc.Pins, because those fields are only filled in when a revision is signed.
func (s Source) changesTo(chain policy.Chain, doc policy.Document) []string {
	next := s.Next(chain, doc.Expires)
	return policyfile.Difference(&doc, &next)
}

// IsInForce reports whether the source is equivalent to the newest revision.
func (s Source) IsInForce(chain policy.Chain) bool {
	return len(s.changesTo(chain, *chain.Current())) == 0
}

// ReadFile reads and parses a policy.yaml. If a value is ambiguous, such as a date without a time, it tells the user
// how the value was interpreted.
func ReadFile(env *cli.Env, path string) (policyfile.File, error) {
	text, err := ReadText(path, bounded.ReadFile)
	if err != nil {
		return policyfile.File{}, err
	}
	file, err := policyfile.Parse(path, text)
	PrintNotes(env, file.Notes)
	return file, err
}

// PrintNotes tells the user how ambiguous values were interpreted, such as a date without a time.
func PrintNotes(env *cli.Env, notes policyfile.Errors) {
	PrintRemarks(env.Term.Info, "note", notes)
}

// ReadText reads a policy file with a function of package bounded. If the file is missing, the error suggests how to create it.
func ReadText(path string, read func(string) ([]byte, error)) ([]byte, error) {
	text, err := read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Invalid(exportHint(path), "no such file: %s", path)
	}
	if err != nil {
		return nil, cli.Invalid("", "%v", err)
	}
	return text, nil
}

// maxWarnings is how many warnings are printed.
const maxWarnings = 50

// PrintRemarks prints the first warnings or notes about a file, and counts the rest.
func PrintRemarks(say func(string, ...any), kind string, remarks policyfile.Errors) {
	for i, remark := range remarks {
		if i == maxWarnings {
			say("… and %s more", text.Count(len(remarks)-i, kind))
			return
		}
		say("%s:%d:%d: %s: %s", remark.File, remark.Line, remark.Column, kind, remark.Msg)
	}
}
