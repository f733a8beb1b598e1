package scripts

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// web implements "web". It starts pim-ssh web on a terminal, for use with browse, submit and answer. The terminal's text
// goes to the file "terminal", and the server's URL to "address". A fake browser writes its arguments to "opened".
func (s *script) web(ts *testscript.TestScript, _ bool, _ []string) {
	near, far, err := terminalPair()
	ts.Check(err)
	defer far.Close()
	program, err := findProgram(ts.Getenv("PATH"), "pim-ssh")
	ts.Check(err)
	create := func(name string) *os.File {
		os.Remove(ts.MkAbs(name)) // an earlier pim-ssh web may still be writing to the old file
		file, err := os.Create(ts.MkAbs(name))
		ts.Check(err)
		s.stops = append(s.stops, func() { file.Close() })
		return file
	}
	ts.Check(os.WriteFile(ts.MkAbs("browser.sh"), []byte(`echo "$@" >opened`), 0o600))
	cmd := exec.Command(program, "web")
	cmd.Stdout = create("address")
	cmd.Stdin = far
	cmd.Stderr = far
	cmd.Dir = s.work
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	cmd.Env = []string{"BROWSER=sh browser.sh"}
	for _, name := range []string{"PATH", "HOME", "SSH_AUTH_SOCK", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME", "XDG_STATE_HOME",
		"PIM_SSH_PROFILE", "PIM_SSH_PROXY", crashLogVariable} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	ts.Check(cmd.Start())
	go io.Copy(create("terminal"), near) // the copy ends when the program exits
	s.stops = append(s.stops, func() {
		cmd.Process.Kill()
		cmd.Wait()
		near.Close()
	})
	s.keyboard = near
	s.answered = 0
	if clitest.WaitFor(func() bool { return strings.HasSuffix(ts.ReadFile("address"), "/\n") }) != nil {
		ts.Fatalf("pim-ssh web printed no address:\n%s", ts.ReadFile("terminal"))
	}
}

var hiddenField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)

// submit implements "submit PATH [NAME=VALUE...]". It posts these fields and the hidden fields of the last page to PATH.
// It prints the resulting page, and sets $PAGE to its URL.
func submit(ts *testscript.TestScript, _ bool, args []string) {
	fields := url.Values{}
	for _, field := range hiddenField.FindAllStringSubmatch(ts.ReadFile("stdout"), -1) {
		fields.Set(field[1], html.UnescapeString(field[2]))
	}
	for _, arg := range args[1:] {
		name, value, _ := strings.Cut(arg, "=")
		fields.Set(name, value)
	}
	answer, err := http.PostForm(strings.TrimSpace(ts.ReadFile("address"))+args[0], fields)
	ts.Check(err)
	answer.Body.Close()
	ts.Setenv("PAGE", answer.Request.URL.String())
	printPageWhenReady(ts, func(page string) bool { return !strings.Contains(page, "<p>Checking.") })
}

// printPageWhenReady reloads the page at $PAGE until ready returns true, and prints it.
func printPageWhenReady(ts *testscript.TestScript, ready func(page string) bool) {
	var page []byte
	err := clitest.WaitFor(func() bool {
		answer, err := http.Get(ts.Getenv("PAGE"))
		ts.Check(err)
		defer answer.Body.Close()
		page, err = io.ReadAll(answer.Body)
		return err == nil && ready(string(page))
	})
	ts.Stdout().Write(page)
	ts.Check(err)
}

// answerWeb implements the command "answer", which types at the terminal of pim-ssh web:
//
//	answer TEXT    types TEXT at the next prompt, and prints the page with the result
//	answer -       types nothing, and prints the page with the result
//	answer early   types YES before any prompt has appeared
func (s *script) answerWeb(ts *testscript.TestScript, _ bool, args []string) {
	switch args[0] {
	case "early":
		fmt.Fprintln(s.keyboard, "YES")
		ts.Check(clitest.WaitFor(func() bool { return strings.HasSuffix(ts.ReadFile("terminal"), "YES\r\n") }))
		return
	case "-":
	default:
		ts.Check(clitest.WaitFor(func() bool { return strings.Count(ts.ReadFile("terminal"), "[y/N] ") > s.answered }))
		s.answered++
		fmt.Fprintln(s.keyboard, args[0])
	}
	printPageWhenReady(ts, func(page string) bool { return !strings.Contains(page, `id="waits"`) })
}

// browse implements "browse PATH". It fetches a page from pim-ssh web, and prints the HTTP status and the body. It reads
// the server's URL from the file "address".
func browse(ts *testscript.TestScript, _ bool, args []string) {
	answer, err := http.Get(strings.TrimSpace(ts.ReadFile("address")) + args[0])
	ts.Check(err)
	defer answer.Body.Close()
	fmt.Fprintln(ts.Stdout(), answer.Status)
	_, err = io.Copy(ts.Stdout(), answer.Body)
	ts.Check(err)
}

// followLink implements "followlink PATTERN [SUFFIX]". It finds the first link on the last page whose target starts with
// the regular expression, appends SUFFIX, and fetches it as browse does.
func followLink(ts *testscript.TestScript, _ bool, args []string) {
	link := regexp.MustCompile(`href="(` + args[0] + `[^"]*)"`).FindStringSubmatch(ts.ReadFile("stdout"))
	if link == nil {
		ts.Fatalf("the page has no link %s", args[0])
	}
	browse(ts, false, []string{html.UnescapeString(link[1]) + strings.Join(args[1:], "")})
}
